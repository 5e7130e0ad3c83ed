from .deploy import WEB as WEB
from .deploy import deploy as deploy
from .page import PageFetch as PageFetch
from .page import page as page
from .settings import Web as Web

"""The door of `web`: other domains import from here, and from no other module of it.

`site` uses these to show the test page of a new database cluster.
"""

lazy from nornir_stack.tasks.web.deploy import WEB, deploy as deploy_web
lazy from nornir_stack.tasks.web.page import last_page as last_test_page
lazy from nornir_stack.tasks.web.server.apache import install_on_new_host as install_apache

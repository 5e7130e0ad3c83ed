"""Read libvirt from a shell script, on a host that may not have it."""

from nornir_stack import read_script

ASK_LIBVIRT = read_script("ask_libvirt.sh")  # defines the function `ask_libvirt` for the script that follows it

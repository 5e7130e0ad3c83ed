---
# The files in this folder have the shapes of the inventories in courses on network automation.
core:
  raise_on_error: True
logging:
  log_file: course.log
user_defined:
  vlans: {10: office}

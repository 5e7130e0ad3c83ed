---
username: student
password: class-password

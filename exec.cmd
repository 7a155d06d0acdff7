@rem cmd.exe has no "exec". The start script in package.json needs it on POSIX systems, so that signals reach the member.
@%*

/**
 * Helper programs that can open a Unix datagram socket, which Node.js cannot: the interpreters that distributions
 * install by default (Debian's perl, Red Hat's python), and `systemd-notify`.
 */
import { spawn } from "node:child_process";

interface Interpreter {
  readonly path: string;
  /** The flag that precedes an inline script. */
  readonly flag: string;
  /** Script that opens the socket, sets `QUORATE_NOTIFY_SOCKET`, and execs the program in its arguments. */
  readonly opener: string;
  /**
   * Script that sends its argument, confirms on stdout, and stays alive until stdin closes, because systemd looks up
   * the sender.
   */
  readonly sender: string;
}

// Numbers are Linux's: AF_UNIX 1, SOCK_DGRAM 2, F_SETFL 4, O_NONBLOCK 2048. A name that begins with @ is abstract.
const perlSocket = String.raw`$^F=255;($p=$ENV{NOTIFY_SOCKET})=~s/^@/\0/;$ok=socket(S,1,2,0)&&connect(S,pack("Sa*",1,$p));`;
const pythonSocket = String.raw`
import fcntl,os,socket,sys
try:
  s=socket.socket(socket.AF_UNIX,socket.SOCK_DGRAM)
  p=os.environ["NOTIFY_SOCKET"]
  s.connect("\0"+p[1:] if p[0]=="@" else p)
except Exception: s=None
`;

const perl: Omit<Interpreter, "path"> = {
  flag: "-e",
  opener: `${perlSocket}$ENV{QUORATE_NOTIFY_SOCKET}="$$:".($ok&&fcntl(S,4,2048)?fileno(S):-1);exec{$ARGV[0]}@ARGV`,
  sender: `${perlSocket}$ok&&defined(syswrite(S,$ARGV[0]))||exit 1;$|=1;print 1;<STDIN>`,
};

const python: Omit<Interpreter, "path"> = {
  flag: "-c",
  opener: `${pythonSocket}
d=-1
if s:
  s.setblocking(False)
  d=os.dup(s.fileno())
  fcntl.fcntl(d,fcntl.F_SETFD,0)
os.environ["QUORATE_NOTIFY_SOCKET"]="%d:%d"%(os.getpid(),d)
os.execv(sys.argv[1],sys.argv[1:])`,
  sender: `${pythonSocket}
if not s: sys.exit(1)
s.send(sys.argv[1].encode())
sys.stdout.write("1")
sys.stdout.flush()
sys.stdin.read()`,
};

export const interpreters: readonly Interpreter[] = [
  { path: "/usr/bin/perl", ...perl },
  { path: "/usr/bin/python3", ...python },
  { path: "/usr/libexec/platform-python", ...python },
  { path: "/usr/bin/python", ...python },
];

/** How long a sender stays alive. systemd may be slow to look it up while the machine boots. */
const senderLifetimeMs = 10_000;

/** Rejects if no helper could send the message. */
export async function sendByHelper(message: string): Promise<void> {
  const byInterpreter = interpreters.map(
    ({ path, flag, sender }) =>
      () =>
        runSender(path, [flag, sender, message]),
  );
  // As root, `systemd-notify` can send with this process's credentials. Other users need a sender that stays alive.
  const tool = (): Promise<boolean> => runTool(message);
  const isRoot = process.getuid?.() === 0;
  for (const send of isRoot ? [tool, ...byInterpreter] : [...byInterpreter, tool]) {
    if (await send()) return;
  }
  throw new Error("systemd-notify, perl and python are missing or cannot reach NOTIFY_SOCKET");
}

function runTool(message: string): Promise<boolean> {
  const child = spawn("systemd-notify", [`--pid=${process.pid}`, ...message.split("\n")], { stdio: "ignore" });
  return new Promise((resolve) => {
    child.once("error", () => resolve(false));
    child.once("exit", (code) => resolve(code === 0));
  });
}

function runSender(path: string, args: readonly string[]): Promise<boolean> {
  const child = spawn(path, args, { stdio: ["pipe", "pipe", "ignore"] });
  child.unref();
  child.stdin.on("error", () => undefined); // the child has already exited
  return new Promise((resolve) => {
    child.once("error", () => resolve(false));
    child.once("exit", () => resolve(false));
    child.stdout.once("data", () => {
      setTimeout(() => child.stdin.end(), senderLifetimeMs).unref();
      resolve(true);
    });
  });
}

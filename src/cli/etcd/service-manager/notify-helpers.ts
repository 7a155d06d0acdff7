/**
 * Programs that can open a Unix socket for datagrams, which Node cannot: interpreters that distributions have for their
 * own needs (Debian's perl, Red Hat's python), and systemd's own tool.
 */
import { spawn } from "node:child_process";

interface Interpreter {
  readonly path: string;
  /** What the script follows. */
  readonly flag: string;
  /** Opens the socket and becomes the program that its arguments name, with `QUORATE_NOTIFY_SOCKET` set. */
  readonly opener: string;
  /** Sends its argument, says so, and stays until its input ends: the manager looks up who sent it. */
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

/** How long a sender stays. The manager may be busy with a whole machine that boots. */
const stayMs = 10_000;

/** Rejects when no helper could send it. */
export async function sendByHelper(message: string): Promise<void> {
  const byInterpreter = interpreters.map(
    ({ path, flag, sender }) =>
      () =>
        runSender(path, [flag, sender, message]),
  );
  // Root's messages may carry this process's credentials, which systemd's tool sees to; others' need a sender that stays.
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
  child.stdin.on("error", () => undefined); // it has gone by itself
  return new Promise((resolve) => {
    child.once("error", () => resolve(false));
    child.once("exit", () => resolve(false));
    child.stdout.once("data", () => {
      setTimeout(() => child.stdin.end(), stayMs).unref();
      resolve(true);
    });
  });
}

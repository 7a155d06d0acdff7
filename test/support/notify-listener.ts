/** Receives messages on `NOTIFY_SOCKET`, as systemd does. It needs python3, because Node.js has no Unix datagram sockets. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { eventually } from "./eventually.ts";

const listenerScript = `
import os, socket, struct, sys, time
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind("\\0" + sys.argv[1][1:] if sys.argv[1][0] == "@" else sys.argv[1])
print("listening", flush=True)
while True:
  data, ancillary, _, _ = s.recvmsg(4096, 4096)
  pid = 0
  for _, kind, value in ancillary:
    if kind == socket.SCM_CREDENTIALS: pid = struct.unpack("3i", value)[0]
    elif kind == socket.SCM_RIGHTS: [os.close(fd) for fd in struct.unpack("%di" % (len(value) // 4), value)]
  time.sleep(0.2)
  alive = os.path.exists("/proc/%d/exe" % pid)
  for line in data.decode().split("\\n"): print("alive" if alive else "gone", line, flush=True)
`;

/**
 * @param onClose - registers the function that ends the listener.
 * @returns the received lines, each after `alive` or `gone` for the state of its sender 200 ms later.
 */
export async function listenForNotifications(address: string, onClose: (close: () => void) => void): Promise<string[]> {
  const child = spawn("python3", ["-c", listenerScript, address], { stdio: ["ignore", "pipe", "inherit"] });
  onClose(() => void child.kill("SIGKILL"));
  const received: string[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => received.push(line));
  await eventually("the notification socket is bound", () => received.includes("listening"));
  return received;
}

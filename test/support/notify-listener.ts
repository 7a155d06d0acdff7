/** Receives messages on `NOTIFY_SOCKET`, as systemd does. It needs python3, because Node.js has no Unix datagram sockets. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { eventually } from "./eventually.ts";

const listenerScript = `
import socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind("\\0" + sys.argv[1][1:] if sys.argv[1][0] == "@" else sys.argv[1])
print("listening", flush=True)
while True:
  data, ancillary, _, _ = s.recvmsg(4096, 4096)
  pid = struct.unpack("3i", ancillary[0][2])[0]
  for line in data.decode().split("\\n"): print(pid, line, flush=True)
`;

/**
 * @param onClose - registers the function that ends the listener.
 * @returns the received lines, each after its sender's process ID and a space.
 */
export async function listenForNotifications(address: string, onClose: (close: () => void) => void): Promise<string[]> {
  const child = spawn("python3", ["-c", listenerScript, address], { stdio: ["ignore", "pipe", "inherit"] });
  onClose(() => void child.kill("SIGKILL"));
  const received: string[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => received.push(line));
  await eventually("the notification socket is bound", () => received.includes("listening"));
  return received;
}

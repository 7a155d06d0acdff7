/** Calls without a server, for unit tests of the queues in which requests wait. */
import { noTokens } from "../../src/auth/tokens.ts";
import type { ClientConnection, UnaryCall } from "../../src/grpc/calls.ts";
import { WaitingRequests } from "../../src/server/services/waiting-requests.ts";

export class FakeConnection implements ClientConnection {
  identity: unknown = undefined;
  isHeld = false;

  holdWindow(_holder: object, holds: boolean): void {
    this.isHeld = holds;
  }
}

export function fakeCall(connection = new FakeConnection(), host = "10.0.0.2"): { call: UnaryCall; cancel(): void } {
  const callbacks: (() => void)[] = [];
  const onCancel = (callback: () => void): void => void callbacks.push(callback);
  const call = { connection, remote: { host, port: 1 }, metadata: () => undefined, onCancel };
  return { call: call as unknown as UnaryCall, cancel: () => callbacks.forEach((callback) => callback()) };
}

export function waitingRequests(limitBytes: number): WaitingRequests {
  return new WaitingRequests(limitBytes, { isEnabled: false, tokens: noTokens });
}

/**
 * Signals that Go programs ignore, and that tools such as log rotators and UPS monitors send. Most of them terminate
 * Node.js, and SIGUSR1 opens a debugger port that gives any local user full access to the process.
 */
const stray = ["SIGUSR1", "SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGXCPU", "SIGIO", "SIGPWR"] as const;

/** Call at startup. */
export function ignoreStraySignals(): void {
  for (const signal of stray) process.on(signal, () => undefined);
}

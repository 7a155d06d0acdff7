/** The certificates of open connections, and expired ones that were recently rejected, in fixed memory. */
import { printableText } from "../../base/printable-text.ts";
import type { Clock } from "../../platform/clock.ts";
import type { PresentedCertificate, Validity } from "../../wire/gen/quoratepb/host.ts";
import type { Certificate } from "../../x509/certificate.ts";

const entriesMax = 256;
const subjectCharactersMax = 256;
/** Longer than the two minutes to which gRPC clients back off. */
const rejectionRetentionMs = 300_000;

interface Entry {
  readonly listener: string;
  readonly address: string;
  readonly validity: Validity;
  readonly leafSubject: string;
  /** The listener, the address and the subject, which stay the same after a renewal. */
  readonly owner: string;
  connections: number;
  rejectedMs: number;
}

/** @param chain - not empty. @returns the certificate that expires first. */
export function validityOf(chain: readonly Certificate[]): Validity {
  const first = chain.reduce((one, other) => (other.notAfterMs < one.notAfterMs ? other : one));
  return { subject: printableText(first.subject.text.slice(0, subjectCharactersMax)), notAfter: first.notAfterMs };
}

export class PresentedCertificates {
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #entries = new Map<string, Entry>();

  constructor(clock: Pick<Clock, "monotonic">) {
    this.#clock = clock;
  }

  /** @returns the function to call when the connection closes. */
  accepted(listener: string, address: string, chain: readonly Certificate[]): () => void {
    const entry = this.#entryOf(listener, address, chain);
    for (const other of this.#entries.values()) if (other.owner === entry.owner) other.rejectedMs = -Infinity;
    entry.connections++;
    return () => void entry.connections--;
  }

  rejected(listener: string, address: string, chain: readonly Certificate[]): void {
    this.#entryOf(listener, address, chain).rejectedMs = this.#clock.monotonic();
  }

  /** Earliest expiry first. */
  list(): PresentedCertificate[] {
    this.#dropUnused();
    return [...this.#entries.values()]
      .sort((one, other) => one.validity.notAfter - other.validity.notAfter)
      .map((entry) => {
        const { listener, address, validity, leafSubject } = entry;
        return { listener, address, validity, leafSubject, isRejected: this.#isRejected(entry) };
      });
  }

  #entryOf(listener: string, address: string, chain: readonly Certificate[]): Entry {
    const validity = validityOf(chain);
    const owner = `${listener} ${address} ${chain[0].subject.text.slice(0, subjectCharactersMax)}`;
    const leaf = validityOf([chain[0]]);
    const key = `${validity.notAfter} ${owner}`;
    const entry = this.#entries.get(key) ?? {
      listener,
      address,
      validity,
      leafSubject: leaf.notAfter === validity.notAfter ? "" : leaf.subject,
      owner,
      connections: 0,
      rejectedMs: -Infinity,
    };
    if (this.#entries.size >= entriesMax) this.#dropUnused();
    this.#entries.set(key, entry);
    if (this.#entries.size > entriesMax) {
      const [last] = [...this.#entries].reduce((a, b) => (b[1].validity.notAfter >= a[1].validity.notAfter ? b : a));
      this.#entries.delete(last);
    }
    return entry;
  }

  #dropUnused(): void {
    for (const [key, entry] of this.#entries) {
      if (entry.connections === 0 && !this.#isRejected(entry)) this.#entries.delete(key);
    }
  }

  #isRejected({ rejectedMs }: Entry): boolean {
    return this.#clock.monotonic() - rejectedMs < rejectionRetentionMs;
  }
}

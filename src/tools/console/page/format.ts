/** Numbers and times for display. An unknown figure is a dash. */
import { humanSize } from "../../../base/human-size.ts";
import type { ByteString } from "../api.ts";

export const unknown = "–";
const wholeNumber = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const roundedNumber = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

export function count(value: number | undefined): string {
  return value === undefined ? unknown : wholeNumber.format(value);
}

export function rate(perSecond: number): string {
  if (perSecond > 0 && perSecond < 0.01) return "<0.01";
  return roundedNumber.format(perSecond < 1 ? Math.round(perSecond * 100) / 100 : perSecond);
}

export function size(bytes: number | undefined): string {
  return bytes === undefined ? unknown : humanSize(Math.round(bytes));
}

export function growth(bytesPerMinute: number | undefined): string {
  if (bytesPerMinute === undefined) return unknown;
  const sign = bytesPerMinute > 0 ? "+" : bytesPerMinute < 0 ? "−" : "";
  return `${sign}${size(Math.abs(bytesPerMinute))}/min`;
}

export function latency(milliseconds: number | undefined): string {
  if (milliseconds === undefined) return unknown;
  return milliseconds < 1000 ? `${rate(milliseconds)} ms` : `${rate(milliseconds / 1000)} s`;
}

/** The two largest units, such as `3 h 20 min`. */
export function duration(totalSeconds: number): string {
  const seconds = Math.max(0, Math.round(totalSeconds));
  const [minutes, hours, days] = [60, 3_600, 86_400].map((unit) => Math.floor(seconds / unit));
  const pair = (large: string, small: number, unit: string): string =>
    small === 0 ? large : `${large} ${small} ${unit}`;
  if (days > 0) return pair(`${count(days)} d`, hours % 24, "h");
  if (hours > 0) return pair(`${hours} h`, minutes % 60, "min");
  return minutes > 0 ? pair(`${minutes} min`, seconds % 60, "s") : `${seconds} s`;
}

export function percent(share: number): string {
  return share > 0 && share < 0.005 ? "<1%" : `${Math.round(share * 100)}%`;
}

export function cores(value: number | undefined): string {
  return value === undefined ? unknown : percent(value);
}

export function clockTime(at: number, style: "short" | "medium" = "medium"): string {
  return new Date(at).toLocaleTimeString("en-GB", { timeStyle: style });
}

/** Typed text as UTF-8. */
export function utf8(text: string): ByteString {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/** The reverse of {@link utf8}. Invalid bytes become U+FFFD. */
export function fromUtf8(bytes: ByteString): string {
  return new TextDecoder().decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));
}

export function dateTime(at: number): string {
  return new Date(at).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "long" });
}

/** `1 key`, `1,024 keys`. The count is rounded. */
export function counted(count: number, noun: string, plural = `${noun}s`): string {
  const whole = Math.round(count);
  return `${whole.toLocaleString("en-US")} ${whole === 1 ? noun : plural}`;
}

/** Line icons on a 16-pixel grid. */
const circle = "M8 1.75a6.25 6.25 0 1 0 0 12.5 6.25 6.25 0 0 0 0-12.5z";

const paths = {
  check: `${circle}M5.3 8.2l1.9 1.9 3.5-3.9`,
  info: `${circle}M8 7.5V11M8 5v.01`,
  critical: `${circle}M8 4.8v3.7M8 11v.01`,
  warning: "M8 2 1.5 13.5h13zM8 6.5v3M8 11.5v.01",
  clock: `${circle}M8 4.5V8l2.2 1.5`,
  folder: "M1.75 3.25h4.5l1.5 1.75h6.5v7.75H1.75z",
  file: "M3.75 1.75h5.5l3 3v9.5h-8.5zM9 2v3h3",
  lock: "M3.5 7h9v6.75h-9zM5.5 7V4.75a2.5 2.5 0 0 1 5 0V7",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.3 10.3l3.5 3.5",
  offline: `${circle}M3.6 3.6l8.8 8.8`,
  close: "M4 4l8 8M12 4l-8 8",
  copy: "M5.75 5.75h8v8h-8zM3.25 10.25h-1v-8h8v1",
  done: "M3 8.5l3.2 3.2L13 4.5",
  keyboard: "M1.5 4h13v8h-13zM4.2 6.7v.01M6.7 6.7v.01M9.3 6.7v.01M11.8 6.7v.01M5 9.5h6",
  moon: "M13.5 9.6A5.8 5.8 0 0 1 6.4 2.5a5.8 5.8 0 1 0 7.1 7.1z",
  sun: "M8 5.3a2.7 2.7 0 1 0 0 5.4 2.7 2.7 0 0 0 0-5.4zM8 1.5v1M8 13.5v1M1.5 8h1M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M3.4 12.6l.7-.7M11.9 4.1l.7-.7",
};

export type IconName = keyof typeof paths;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}

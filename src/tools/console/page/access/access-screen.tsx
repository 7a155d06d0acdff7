/** The Access screen: users and roles with their key ranges. Each request is a Raft entry, so it does not refresh automatically. */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { AccountPage, PermittedRange, Role, User } from "../../api.ts";
import { call } from "../client.ts";
import { Card, Choice } from "../components/controls.tsx";
import { Loaded, Notice } from "../components/states.tsx";
import { type Column, Table } from "../components/table.tsx";
import { Pager, usePages } from "../keys/list.tsx";
import { useQuery } from "../query.ts";
import { keyLink, link, prefixLink } from "../route.ts";

const views = [
  ["", "Users"],
  ["roles", "Roles"],
] as const;

export function AccessScreen({ parameters }: { parameters: URLSearchParams }) {
  const view = parameters.get("view") === "roles" ? "roles" : "";
  const [method, title, noun] =
    view === "" ? (["users", "Users", "user"] as const) : (["roles", "Roles", "role"] as const);
  const [loads, setLoads] = useState(0);
  const pages = usePages(method);
  const { from } = pages;
  const query = useQuery<AccountPage<Role | User>>([method, from], (signal) => call(method, { from }, signal), {
    generation: loads,
    isCostly: true,
  });
  const columns: Column<Role | User>[] = [
    { title: "Name", cell: ({ name }) => <strong class="lines">{name}</strong> },
    ...(method === "users" ? [rolesColumn] : []),
    { title: "May read", kind: "wide", cell: ({ reads }) => <Ranges ranges={reads} /> },
    { title: "May write", kind: "wide", cell: ({ writes }) => <Ranges ranges={writes} /> },
  ];
  return (
    <>
      <div class="controls">
        <Choice
          label="View"
          options={views}
          value={view}
          onChange={(next) => (location.hash = link("access", { view: next }))}
        />
        <div class="actions">
          <button onClick={() => setLoads(loads + 1)}>Refresh</button>
        </div>
      </div>
      <Loaded query={query}>
        {({ isAuthEnabled, isFiltered, accounts, total, next }) => (
          <>
            {!isAuthEnabled && (
              <Notice tone="warning">
                Authentication is disabled. Every client that can connect may read and write all keys, whatever its
                roles.
              </Notice>
            )}
            {isFiltered && (
              <Notice>Only the console's own user and roles are listed. The others need the root role.</Notice>
            )}
            <Card title={title} hint={method === "users" ? "With the key ranges of all their roles" : undefined}>
              <Table label={title} rows={accounts} columns={columns} empty={`No ${noun}s.`} />
              <Pager summary={counted(total, noun)} pages={pages} next={next} />
            </Card>
          </>
        )}
      </Loaded>
    </>
  );
}

const rolesColumn: Column<Role | User> = {
  title: "Roles",
  cell: (user) =>
    "roles" in user && user.roles.length > 0 ? (
      <span class="lines">{user.roles.join("\n")}</span>
    ) : (
      <span class="muted">None</span>
    ),
};

function Ranges({ ranges }: { ranges: readonly PermittedRange[] }) {
  if (ranges.length === 0) return <span class="muted">Nothing</span>;
  return (
    <ul class="lines">
      {ranges.map((range, index) => (
        <li key={index}>{describe(range)}</li>
      ))}
    </ul>
  );
}

function describe(range: PermittedRange) {
  if (range.type === "all") return "All keys";
  const { type, start } = range;
  const isLinked = type === "key" || type === "prefix";
  return (
    <>
      <span class="muted">{isLinked ? type : "from"}</span>{" "}
      {isLinked ? (
        <a class="mono" href={(type === "key" ? keyLink : prefixLink)(start.id)}>
          {start.text}
        </a>
      ) : (
        <code>{start.text}</code>
      )}
      {!isLinked && <span class="muted">{range.type === "range" ? " to before " : " to the end"}</span>}
      {range.type === "range" && <code>{range.end.text}</code>}
    </>
  );
}

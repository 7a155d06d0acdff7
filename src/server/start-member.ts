/** Starts a member on a data directory. */
import type { Platform } from "../platform/platform.ts";
import { slicerOf } from "../platform/slicer.ts";
import type { DataDirLock } from "./bootstrap/data-dir-lock.ts";
import { bootstrap } from "./bootstrap/bootstrap.ts";
import { lockDataDir } from "./bootstrap/data-dir.ts";
import type { MemberConfig } from "./contract/config.ts";
import { EtcdMember } from "./etcd-member.ts";
import type { Member } from "./contract/member.ts";
import { openState } from "./apply/state.ts";

/**
 * Starts a member on its data directory. Resolves when its raft loop runs, which is before it has a leader: see
 * `Member.whenReady`.
 *
 * @throws {StartError} or {CorruptionError}: the member did not start.
 */
export async function startMember(config: MemberConfig, platform: Platform): Promise<Member> {
  const lock = await lockDataDir(config, platform);
  try {
    return await startLockedMember(config, platform, lock);
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** As {@link startMember}. The member releases `lock` when it stops; after a failed start the caller still holds it. */
export async function startLockedMember(config: MemberConfig, host: Platform, lock: DataDirLock): Promise<Member> {
  const platform = { ...host, disk: lock.disk };
  // Holds a backend failure that occurs before the member exists.
  const early: { member?: EtcdMember; error?: Error } = {};
  const { indexLoader, ...bootstrapped } = await bootstrap(config, platform, lock, (error) => {
    early.error ??= error;
    early.member?.lifecycle.fail(error);
  });
  const { backend, wal } = bootstrapped;
  try {
    const loading = openState(config, platform, bootstrapped, indexLoader);
    const state = await slicerOf(platform.clock).run("state loading", loading);
    if (early.error !== undefined) throw early.error;
    const member = new EtcdMember(config, platform, bootstrapped, state);
    early.member = member;
    await member.checkBeforeStart(bootstrapped.dirs.hasWal);
    await bootstrapped.saveForced?.();
    member.run();
    member.onClosed = () => lock.release();
    return member;
  } catch (error) {
    if (early.member !== undefined) {
      await early.member.stop();
      throw error;
    }
    await wal.close();
    await backend.close();
    throw error;
  }
}

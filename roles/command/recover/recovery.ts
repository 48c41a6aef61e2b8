// SPDX-License-Identifier: Apache-2.0
// `robustmq recover`: turns a cluster's sole survivor into a one-node cluster, by backing up its data and restoring it alongside
// (D-070).
//
// The command and the node coordinate only through the data directory. A running node exits when it sees the request. A starting node
// waits for the command, or finishes the recovery if the command has died, as happens when both share a container.

import { Backups, closedLogFiles, DataReplacement, logDirectories, removeRestored } from '#backup'
import { sleep } from '#base/async/sleep'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { GROUP_COUNT_KEYS } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Kv } from '#base/port/kv'
import { replaceFile } from '#base/replace-file'
import { formatRfc3339 } from '#base/text/rfc3339'
import { isDeletionMarker } from '#meta'
import { NodeClock, NodeDisk, NodeFileReader, statFile } from '#runtime'
import { identityOf, withStoredCounts } from '../../cluster/cluster-counts.ts'
import { REFUSAL_FILE, REPLICA_ENTRIES } from '../../cluster/data-directory.ts'
import { acceptIdentity, IDENTITY_FILE } from '../../cluster/identity.ts'
import { SEGMENT_DIRECTORY } from '../../compose/node.ts'
import { openStore } from '../../ports.ts'
import { aboutNode, openCensus } from '../../wiring/backup-source.ts'
import { SILENT } from '../../wiring/silent-logger.ts'
import { restoreInto } from '../restore.ts'
import { listSurvivorBackups, SURVIVORS_DIRECTORY, type SurvivorBackup, unpackSurvivors } from './other-survivors.ts'
import { requireNoQuorum } from './quorum-check.ts'

/** The entries that tie a data directory to its cluster. Other files, such as secrets, are left in place. */
const CLUSTER_DATA = [...REPLICA_ENTRIES, REFUSAL_FILE, 'admission', SURVIVORS_DIRECTORY]
const REPORT_FILE = 'report.txt'
const NODE_EXIT_TIMEOUT_MS = 30_000
const LOCK_RETRY_MS = 250

type Crash = (reason: Error) => void

/** Resolves with the report. Rejects with configInvalid, conflict, dataLocked, diskFull or dataDamaged; the data is then unchanged. */
export async function recoverNode(loaded: LoadedConfig, crash: Crash): Promise<string> {
  const { dataPath } = loaded.config
  if (statFile(dataPath) === undefined) throw noData(dataPath)
  if (statFile(`${dataPath}/${IDENTITY_FILE}`)?.isOwn === false)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `run the command as the user who owns ${dataPath}, or the node cannot read the result`,
    )
  return await new Recovery(await NodeDisk.open(dataPath), loaded, crash).run()
}

export class Recovery {
  readonly #clock = new NodeClock()
  readonly #files = new NodeFileReader()
  readonly #disk: Disk
  readonly #loaded: LoadedConfig
  readonly #crash: Crash
  readonly #replacement: DataReplacement

  constructor(disk: Disk, loaded: LoadedConfig, crash: Crash) {
    this.#disk = disk
    this.#loaded = loaded
    this.#crash = crash
    this.#replacement = new DataReplacement(disk)
  }

  /** Begins a recovery, or continues one that was interrupted. Resolves with the report. */
  async run(): Promise<string> {
    // A running node is not stopped for a recovery that is going to be refused.
    if ((await this.#replacement.stage()) === undefined) await this.#check()
    return await this.#locked(0, async () => {
      if ((await this.#replacement.stage()) === undefined) await this.#replacement.request()
      return await this.#complete()
    })
  }

  /** Waits for a running command and finishes any remaining work. Returns the report, or undefined if no work remained. */
  resume(): Promise<string | undefined> {
    return this.#locked(Number.POSITIVE_INFINITY, async () =>
      (await this.#replacement.stage()) === undefined ? undefined : await this.#complete(),
    )
  }

  /** Node.js has no file locks, so an empty RocksDB store serves as one. The operating system releases it when the holder dies. */
  async #locked<Result>(waitMs: number, work: () => Promise<Result>): Promise<Result> {
    const lock = await this.#openWhenFree(await NodeDisk.open(this.#replacement.path), waitMs, 'another recovery of this node is running')
    return await work().finally(() => lock.close())
  }

  async #complete(): Promise<string> {
    const replacement = this.#replacement
    if ((await replacement.stage()) === 'requested') {
      try {
        await replaceFile(await NodeDisk.open(replacement.path), REPORT_FILE, Buffer.from(await this.#build()))
      } catch (error) {
        await replacement.cancel()
        throw error
      }
      await replacement.commit()
    }
    // A marker would make the rebuilt node delete its only replica of that group.
    const markers = (await this.#disk.list('')).filter(isDeletionMarker)
    await replacement.swap(
      [...CLUSTER_DATA, ...markers],
      `before-recovery-${formatRfc3339(this.#clock.realtime()).replaceAll(/[^\dTZ]/g, '')}`,
    )
    return (await this.#files.read(`${replacement.path}/${REPORT_FILE}`)).toString()
  }

  async #build(): Promise<string> {
    const target = await NodeDisk.open(this.#replacement.newPath)
    await removeRestored(target)
    const kv = await this.#openWhenFree(this.#disk, NODE_EXIT_TIMEOUT_MS, 'the node did not exit: stop it and repeat the command')
    try {
      const { old, others, donors } = await this.#check()
      const files = await closedLogFiles(this.#disk, await logDirectories(this.#disk))
      const identity = await identityOf(this.#files, old.dataPath)
      const backups = new Backups(
        { clock: this.#clock, kv, logger: SILENT },
        {
          about: aboutNode(old),
          clusterVersion: () => Math.max(VERSION_FLOOR, identity?.clusterVersion ?? 0),
          catchUp: async () => {},
          missingData: () => undefined,
          copy: async (view) => ({ view: view(), logs: [{ files, close: async () => {} }] }),
          inventory: openCensus,
        },
      )
      const survivors = unpackSurvivors({ clock: this.#clock, crash: this.#crash }, donors, `${this.#replacement.path}/unpacked`)
      const report = await restoreInto(target, (await backups.start(true)).chunks, this.#loaded, this.#crash, {
        part: 'all',
        purpose: 'take-over',
        otherSurvivors: survivors,
        keyDisk: this.#disk,
        archived: undefined,
      })
      const { nodeId, dataPath } = this.#loaded.config
      const running = others.length === 0 ? '' : `Stop the nodes of the old cluster that still run: ${others.join(', ')}.\n`
      return `node ${nodeId} is now a cluster of its own; start it with the same configuration\n${report}${running}The old data is kept in ${dataPath}/before-recovery-*.\n`
    } finally {
      await kv.close()
    }
  }

  /** Resolves with the configuration that the data was written with, the other members that still run, and their backups. */
  async #check(): Promise<{ readonly old: Config; readonly others: readonly number[]; readonly donors: readonly SurvivorBackup[] }> {
    const { config } = await withStoredCounts(this.#files, this.#loaded)
    const { dataPath, roles, join, engine } = config
    if (!(await this.#disk.exists(IDENTITY_FILE))) throw noData(dataPath)
    const recorded = (await identityOf(this.#files, dataPath))?.settings
    const nodeId = Number(recorded?.get('node_id'))
    const old = { ...config, nodeId }
    // A meta-only node has no stripes, so the number that it recorded does not bind it.
    const stripes = (await this.#disk.exists(SEGMENT_DIRECTORY)) ? engine.stripes : Number(recorded?.get(GROUP_COUNT_KEYS.stripes))
    acceptIdentity(await this.#files.read(`${dataPath}/${IDENTITY_FILE}`), { ...old, engine: { ...engine, stripes } }, dataPath)
    const others = await requireNoQuorum(this.#disk, config, nodeId)
    if (join || !roles.includes('meta') || !roles.includes('engine')) {
      const text =
        'the survivor becomes a whole cluster: add "meta" and "engine" to its roles, name it in meta_addrs, and remove join and cluster.join_token'
      throw new PlatformError(ERROR_CODES.configInvalid, text)
    }
    await requireNoInstallation(this.#disk)
    const donors = await listSurvivorBackups({ disk: this.#disk, clock: this.#clock }, config)
    await requireSpace(this.#disk, donors)
    return { old, others, donors }
  }

  async #openWhenFree(disk: Disk, waitMs: number, refusal: string): Promise<Kv> {
    const clock = this.#clock
    for (const endMs = clock.monotonic() + waitMs; ; ) {
      try {
        return await openStore({ clock, disk, logger: SILENT, crash: this.#crash }, disk.fullPath(''), { toleratesCorruption: true })
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.dataLocked)) throw error
        if (clock.monotonic() >= endMs) throw new PlatformError(ERROR_CODES.dataLocked, refusal)
      }
      await sleep(clock, LOCK_RETRY_MS)
    }
  }
}

const noData = (dataPath: string): PlatformError =>
  new PlatformError(
    ERROR_CODES.configInvalid,
    `${dataPath} holds no data of a node: give the configuration of a surviving meta or engine node`,
  )

/** The state of a group is incomplete while a Raft snapshot replaces it. */
async function requireNoInstallation(disk: Disk): Promise<void> {
  const name = (await disk.list('snapshot')).find((file) => file.endsWith('.install'))
  if (name === undefined) return
  const text = `the node was installing ${disk.fullPath(`snapshot/${name}`)}: start it once so that it finishes, or use another node`
  throw new PlatformError(ERROR_CODES.conflict, text)
}

async function requireSpace(disk: Disk, donors: readonly SurvivorBackup[]): Promise<void> {
  const sizes = donors.map(({ file }) => statFile(file)?.size ?? 0)
  // One backup at a time is unpacked beside the result.
  let bytes = sizes.reduce((sum, size) => sum + size, Math.max(0, ...sizes))
  for (const directory of ['kv', ...(await logDirectories(disk))])
    for (const name of await disk.list(directory)) bytes += statFile(disk.fullPath(`${directory}/${name}`))?.size ?? 0
  const { freeBytes } = await disk.space()
  if (freeBytes >= bytes) return
  const advice = 'enlarge the disk, or use "ctl backup --as-it-is" and restore elsewhere'
  throw new PlatformError(
    ERROR_CODES.diskFull,
    `the recovery copies ${bytes} bytes, and ${disk.fullPath('')} has ${freeBytes} free: ${advice}`,
  )
}

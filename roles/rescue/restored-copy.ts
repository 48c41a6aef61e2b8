// SPDX-License-Identifier: Apache-2.0
// The child process of a rescue. It restores a point or a backup file into a scratch directory, and lets the kind's source read it. A
// point is restored twice: without any log, so that the source can name those of the object, and then with them.
import { type BackupHead, BackupObjects, PointReader, pointIdOf } from '#backup'
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { readerConfig } from '#base/config/worker-config'
import { fitToDisk } from '#base/disk-limits'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { LogId } from '#contract/client/engine-client'
import type { RescueSource } from '#contract/client/rescue'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { answerParent, emptyDirectory, NodeDisk } from '#runtime'
import { type Environment, openArchives, restorePorts } from '../command/restore.ts'
import { composeReader } from '../compose/reader.ts'
import { openEarlyPorts, openPorts } from '../ports.ts'
import { restoreBackup } from '../restore/backup-input.ts'
import { pointInput } from '../restore/point-input.ts'
import { restore } from '../restore/restore.ts'
import { GROUP } from '../wiring/group-ids.ts'
import type { CopyCalls, CopySetup, Located, OpenedCopy, PointChoice } from './copy-calls.ts'
import { findLastPoint, type Point, type Scratch } from './point-search.ts'
import { describeObject, requireSpace } from './refusals.ts'

const MB = 1e6

const titleOf = ({ point }: Point): string => `point ${pointIdOf(point)} of ${formatRfc3339(point.completedMs)}`

/** Returns false if the process was not started by a node. */
export function serveRescue(environment: Environment, crash: (reason: Error) => void): boolean {
  const copy = new RestoredCopy(environment, crash)
  return answerParent((name, values) => invoke(copy, name, values))
}

const invoke = async (target: object, name: string, values: readonly unknown[]): Promise<unknown> =>
  await Reflect.apply(Reflect.get(target, name), target, values)

class RestoredCopy implements CopyCalls {
  readonly #environment: Environment
  readonly #crash: (reason: Error) => void
  #given: CopySetup | undefined
  #step = ''
  readonly #notes: string[] = []
  #source: RescueSource | undefined
  /** Passes the next part of the file to the restore, which resolves `taken` when it wants another. */
  #deliver: ((part: Buffer | undefined, taken: () => void) => void) | undefined
  #restoring: Promise<Config> | undefined
  /** The logs that the file has left out. */
  #skipped: readonly LogId[] = []

  constructor(environment: Environment, crash: (reason: Error) => void) {
    this.#environment = environment
    this.#crash = crash
  }

  async configure(setup: CopySetup): Promise<void> {
    this.#given = setup
  }

  async step(): Promise<string> {
    return this.#step
  }

  async locate(choice: PointChoice): Promise<Located> {
    const chosen = await this.#choose(choice)
    const title = titleOf(chosen)
    const { logs } = await this.#start(await this.#restorePoint(chosen, [], `restoring the metadata of ${title}`), title)
    return { owners: choice.owners, id: pointIdOf(chosen.point), logs, notes: this.#notes }
  }

  async openPoint({ owners, id, logs, notes }: Located): Promise<OpenedCopy> {
    const chosen = await this.#choose({ owners, id, atMs: undefined, row: undefined, deletedAtMs: undefined })
    const title = titleOf(chosen)
    const restored = await this.#restorePoint(chosen, logs, `restoring ${title}`)
    const lacking = restored.lacking.map((log) => `${log} was unavailable: the point has only its earlier messages, if any`)
    return { id, title, notes: [...notes, ...lacking], takenAtMs: await this.#openSource(restored, title) }
  }

  async feed(part: Buffer | undefined): Promise<void> {
    this.#restoring ??= this.#restoreFile()
    await Promise.race([new Promise<void>((taken) => this.#deliver?.(part, taken)), this.#restoring])
  }

  async openFile(): Promise<OpenedCopy> {
    await this.feed(undefined)
    const config = await must(this.#restoring, 'feeding has started the restore')
    const takenAtMs = await this.#openSource({ config }, 'the backup file')
    const id = formatRfc3339(takenAtMs)
    const notes = this.#skipped.map((log) => `the backup has left out log ${log}, which was unavailable`)
    return { id, title: `the backup of ${id}`, takenAtMs, notes }
  }

  async source(name: string, values: readonly unknown[]): Promise<unknown> {
    return await invoke(must(this.#source, 'the copy is open'), name, values)
  }

  get #setup(): CopySetup {
    return must(this.#given, 'the parent configures first')
  }

  #configFor({ numbers }: Pick<BackupHead, 'numbers'>): Config {
    return readerConfig(this.#setup.settings, this.#setup.directory, numbers)
  }

  async #choose({ owners, id, atMs, row, deletedAtMs }: PointChoice): Promise<Point> {
    const { tenant, request } = this.#setup
    const config = this.#configFor({ numbers: {} })
    const name = config.backup.archive
    const archive = openArchives(config, this.#environment, (line) => (this.#step = line)).get(name)
    if (archive === undefined)
      throw new PlatformError(ERROR_CODES.configInvalid, `this node has no usable [[archive]] table named '${name}'`)
    this.#step = 'looking for the point'
    const all: Point[] = []
    for (const objects of owners.map((owner) => new BackupObjects(archive.store, owner)))
      for (const point of await objects.points()) all.push({ objects, point })
    const complete = all.filter(({ point }) => point.kind === 'point')
    const lastBy = (timeMs: number): Point | undefined => complete.findLast(({ point }) => point.completedMs <= timeMs)
    const missing = (text: string): never => {
      const range = all[0] === undefined ? 'none' : `${all.length} since ${formatRfc3339(all[0].point.completedMs)}`
      throw new PlatformError(ERROR_CODES.notFound, `no recovery point ${text}; archive '${name}' has ${range}`)
    }
    if (id !== undefined) return all.find(({ point }) => pointIdOf(point) === id) ?? missing(`has the id ${id}`)
    if (atMs !== undefined) return lastBy(atMs) ?? missing(`is as early as ${formatRfc3339(atMs)}`)
    if (row === undefined) return lastBy(deletedAtMs ?? 0) ?? complete.at(-1) ?? missing('is complete')
    const found = await findLastPoint(complete, tenant.id, row, (reader, use) => this.#withScratch(reader, use))
    if (found === undefined) return missing(`has ${describeObject(request)}`)
    if (found.hasLaterDamage) this.#notes.push('later points are damaged, and may have had newer messages')
    if (found.isDeleted || !request.isMerge) return found.point
    throw new PlatformError(
      ERROR_CODES.conflict,
      `${describeObject(request)} was not deleted: name the point to merge with --at or --point`,
    )
  }

  async #withScratch(reader: PointReader, use: (scratch: Scratch) => Promise<void>): Promise<void> {
    const config = this.#configFor(reader.head)
    const ports = await this.#prepareFor(reader, config, 'looking for the point')
    const kv = await ports.openKv()
    await use({ ...ports, kv, config }).finally(() => kv.close())
  }

  async #prepareFor(reader: PointReader, config: Config, step: string) {
    await emptyDirectory(config.dataPath)
    const disk = await NodeDisk.open(config.dataPath)
    await requireSpace(disk, config, PointReader.spaceFor(reader.rows), 'the temporary restore')
    this.#step = step
    reader.onProgress = (bytes, total) => (this.#step = `${step}: read ${Math.floor(bytes / MB)} of ${Math.ceil(total / MB)} MB`)
    return restorePorts(disk, this.#crash)
  }

  async #restorePoint({ objects, point }: Point, logs: readonly LogId[], step: string) {
    const groups = new Set(logs.map((log) => GROUP.log + log))
    const reader = await PointReader.open(objects, point, (group) => group < GROUP.log || groups.has(group))
    const config = this.#configFor(reader.head)
    await restore(await this.#prepareFor(reader, config, step), pointInput(reader, {}, config), 'all', 'trial')
    return { config, lacking: [...reader.lacking].flatMap(([group, log]) => (groups.has(group) ? log : [])) }
  }

  async #restoreFile(): Promise<Config> {
    const next = () => new Promise<readonly [Buffer | undefined, () => void]>((resolve) => (this.#deliver = (...part) => resolve(part)))
    let waiting = next()
    async function* parts(): AsyncGenerator<Buffer, void> {
      for (let [part, taken] = await waiting; part !== undefined; [part, taken] = await waiting) {
        yield part
        waiting = next()
        taken()
      }
    }
    this.#step = 'restoring the backup file'
    let head: BackupHead | undefined
    const ports = restorePorts(await NodeDisk.open(this.#setup.directory), this.#crash)
    const configure = (read: BackupHead): Config => {
      head = read
      return this.#configFor(read)
    }
    await restoreBackup(ports, parts(), configure, 'all', 'trial')
    this.#skipped = head?.skippedGroups?.map((group) => group - GROUP.log) ?? []
    return this.#configFor(must(head, 'a restored backup has a head'))
  }

  /** Resolves with the time of the data. */
  async #openSource(restored: { readonly config: Config }, title: string): Promise<number> {
    const { reader, source, logs, tenant } = await this.#start(restored, title)
    this.#step = `reading ${title}`
    this.#skipped = this.#skipped.filter((log) => logs.includes(log))
    await reader.removals.of(tenant).start()
    this.#source = source
    return must(reader.restoration.row, 'a trial copy records its restore').takenAtMs
  }

  async #start({ config }: { readonly config: Config }, title: string) {
    const { settings, tenant: wanted, request } = this.#setup
    const early = openEarlyPorts(config, () => {})
    const ports = await openPorts(early, config, this.#crash)
    const sourceOf = (path: string) => settings.get(path)?.source.kind
    const view = { unready: () => [], warnings: () => [], rollbackRisks: async () => [], metrics: ports.metrics, sourceOf }
    const reader = composeReader(ports, fitToDisk(config, (await ports.disk.space()).sizeBytes), view)
    for (const component of reader.components) await component.start()
    const tenant = reader.tenants.named(wanted.name)
    if (tenant === undefined && wanted.id !== DEFAULT_TENANT)
      throw new PlatformError(ERROR_CODES.notFound, `${title} has no tenant '${wanted.name}'`)
    const stack = await reader.open(wanted.id === DEFAULT_TENANT ? undefined : tenant)
    const { source } = must(stack.rescueOf(request.kind), 'the parent has this kind too')
    await source.open(reader.queues)
    const logs = await source.logsOf(request)
    if (logs === undefined) throw new PlatformError(ERROR_CODES.notFound, `${title} does not have ${describeObject(request)}`)
    return { reader, source, logs, tenant: tenant?.id ?? DEFAULT_TENANT }
  }
}

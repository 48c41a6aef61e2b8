// SPDX-License-Identifier: Apache-2.0
// One rescue: has a child process restore the backup, checks the target and the space, and lets the kind copy.
import { Sleeper, sleep } from '#base/async/sleep'
import type { Config } from '#base/config/schema'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { Move } from '#contract/client/move'
import { type Rescue, type RescueKind, type RescueRequest, type RescueSource, targetOf } from '#contract/client/rescue'
import { type CopyCalls, type CopyProcess, type OpenedCopy, type PointChoice, remote } from './copy-calls.ts'
import { describeObject, requireSpace } from './refusals.ts'
import type { RescueRecord, RescueRecords } from './rescue-records.ts'

export interface RescueCommand {
  readonly request: RescueRequest
  /** As the operator has typed it, so that "now-1h" resumes too. */
  readonly at: { readonly text: string; readonly timeMs: number } | undefined
  readonly point: string | undefined
  /** The size of the backup file that the operator will upload. */
  readonly fileBytes: number | undefined
  readonly isDryRun: boolean
}

export interface JobDeps {
  readonly ports: Pick<Ports, 'clock' | 'random' | 'disk' | 'hashing'>
  readonly config: Config
  readonly kind: RescueKind
  readonly records: RescueRecords
  launch(): Promise<CopyProcess>
  choice(): Promise<Pick<PointChoice, 'owners' | 'deletedAtMs'>>
}

const WATCH_MS = 100
/** Lets a kind finish its batch. */
const STOP_GRACE_MS = 3_000
const UPLOAD_PAUSE_MS_MAX = 30_000
/** A step that fails during an election is repeated. */
const ATTEMPTS_MAX = 10
const RETRY_MS = 1_000

export class RescueJob {
  /** Equal for commands that resume each other. */
  readonly identity: string
  readonly #deps: JobDeps
  readonly #command: RescueCommand
  readonly #key: string
  readonly #upload: Sleeper
  #child: Promise<CopyProcess> | undefined
  #phase: 'restoring' | 'copying' | 'ended' = 'restoring'
  #uploadedBytes = 0
  /** Undefined while a part is being restored. */
  #uploadIdleSinceMs: number | undefined
  #uploadFailure: unknown

  constructor(deps: JobDeps, command: RescueCommand) {
    const { request, at, point, fileBytes } = command
    const digest = (value: unknown): string => deps.ports.hashing.hash('sha256', Buffer.from(JSON.stringify(value))).toString('hex', 0, 16)
    this.identity = digest([request, at?.text, point, fileBytes])
    this.#deps = deps
    this.#command = command
    this.#key = digest([request.kind, request.vhost, targetOf(request)])
    this.#upload = new Sleeper(deps.ports.clock)
    this.#uploadIdleSinceMs = deps.ports.clock.monotonic()
  }

  /** The refusals that need no backup. Resolves with the record of the attempt to resume, and that of any earlier merge. */
  async check(): Promise<{ readonly resumed?: RescueRecord; readonly merged?: RescueRecord }> {
    const { records, kind } = this.#deps
    const record = await records.get(this.#key)
    const unfinished = record?.command === this.identity && record.isDone !== true ? { saved: undefined, ...record } : undefined
    if ((await kind.checkTarget(this.#command.request, unfinished)) && unfinished !== undefined) return { resumed: unfinished }
    return record?.isDone === true ? { merged: record } : {}
  }

  async run(move: Move): Promise<void> {
    this.#child = this.#deps.launch()
    const child = await this.#child
    try {
      await Promise.race([this.#rescue(move, child), this.#watch(move, child.copy)])
    } finally {
      this.#phase = 'ended'
      await child.close()
    }
  }

  /** Rejects with conflict unless `offset` is the number of bytes that have arrived. */
  async feed(offset: number, part: Buffer): Promise<void> {
    const isDue = offset === this.#uploadedBytes && offset + part.length <= (this.#command.fileBytes ?? -1)
    if (!isDue || this.#uploadIdleSinceMs === undefined || this.#child === undefined)
      throw new PlatformError(ERROR_CODES.conflict, `the rescue does not expect ${part.length} bytes at offset ${offset} of its file`)
    this.#uploadIdleSinceMs = undefined
    try {
      await (await this.#child).copy.feed(part)
      this.#uploadedBytes += part.length
    } catch (error) {
      this.#uploadFailure = error
      throw error
    } finally {
      this.#uploadIdleSinceMs = this.#deps.ports.clock.monotonic()
      this.#upload.wake()
    }
  }

  /** Reports the child's progress. Resolves soon after an interruption, so that no slow store delays a cancellation. */
  async #watch(move: Move, copy: CopyCalls): Promise<void> {
    let isAsking = false
    const report = (step: string): void => {
      if (this.#phase === 'restoring' && step !== '') move.update({ step })
    }
    for (let graceMs = STOP_GRACE_MS; this.#phase !== 'ended' && graceMs > 0; await sleep(this.#deps.ports.clock, WATCH_MS)) {
      if (move.isInterrupted) graceMs = this.#phase === 'copying' ? graceMs - WATCH_MS : 0
      if (isAsking || this.#phase !== 'restoring') continue
      isAsking = true
      void copy
        .step()
        .then(report, ignoreFailure)
        .finally(() => (isAsking = false))
    }
  }

  async #rescue(move: Move, child: CopyProcess): Promise<void> {
    const { ports, records, kind, config } = this.#deps
    const { request, isDryRun } = this.#command
    const { copy } = child
    const opened = await this.#open(child, move)
    move.update({ source: opened.title })
    const source = remote<RescueSource>((name, values) => copy.source(name, values))
    const newId = ports.random.bytes(6).readUIntBE(0, 6)
    const attempt = async (): Promise<void> => {
      const { resumed, merged } = await this.check()
      const own = `${opened.id} ${request.name}`
      if (resumed !== undefined && resumed.source !== own)
        throw new PlatformError(ERROR_CODES.conflict, `an unfinished rescue has used another backup: ${resumed.source}`)
      if (request.isMerge && merged?.source === own)
        throw new PlatformError(ERROR_CODES.conflict, `${opened.title} was merged already: --as makes another copy`)
      const record: RescueRecord = resumed ?? { command: this.identity, source: own, id: newId }
      const store = (value: RescueRecord | undefined): Promise<void> => records.set(this.#key, value)
      const { takenAtMs } = opened
      const rescue: Rescue<RescueSource> = {
        ...record,
        request,
        source,
        takenAtMs,
        saved: record.saved,
        save: (saved) => store({ ...record, saved }),
      }
      const prepared = await kind.prepare(rescue)
      if (resumed === undefined) await requireSpace(ports.disk, config, prepared.bytes, `the copy of ${describeObject(request)}`)
      if (move.isInterrupted) return
      this.#phase = 'copying'
      move.update({ total: prepared.total, notes: [...opened.notes, ...prepared.notes], step: undefined })
      if (isDryRun) return
      await store(record)
      move.update({ isResumable: true })
      await prepared.copy(move)
      if (!move.isInterrupted) await untilAvailable(ports, move, () => store(request.isMerge ? { ...record, isDone: true } : undefined))
    }
    await untilAvailable(ports, move, attempt)
  }

  async #open({ copy, restart }: CopyProcess, move: Move): Promise<OpenedCopy> {
    const { ports, kind, choice } = this.#deps
    const { request, at, point, fileBytes } = this.#command
    if (fileBytes === undefined) {
      const id = (await this.check()).resumed?.source.split(' ')[0] ?? point
      const located = await copy.locate({ ...(await choice()), id, atMs: at?.timeMs, row: await kind.rowOf(request) })
      await restart()
      return await copy.openPoint(located)
    }
    while (this.#uploadedBytes < fileBytes) {
      const idleMs = ports.clock.monotonic() - (this.#uploadIdleSinceMs ?? Number.POSITIVE_INFINITY)
      if (this.#uploadFailure !== undefined) throw this.#uploadFailure
      if (idleMs > UPLOAD_PAUSE_MS_MAX || move.isInterrupted)
        throw new PlatformError(ERROR_CODES.invalid, 'the upload of the file has ended early')
      await this.#upload.sleep(RETRY_MS)
    }
    return await copy.openFile()
  }
}

async function untilAvailable({ clock }: JobDeps['ports'], move: Move, work: () => Promise<unknown>): Promise<void> {
  const fatal = [ERROR_CODES.diskFull, ERROR_CODES.quotaExceeded, ERROR_CODES.stopping]
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await work())
    } catch (error) {
      const isTransient = isPlatformError(error) && error.code.retry !== 'never' && !fatal.includes(error.code)
      if (!isTransient || attempt === ATTEMPTS_MAX || move.isInterrupted) throw error
    }
    await sleep(clock, RETRY_MS)
  }
}

// SPDX-License-Identifier: Apache-2.0
// Copies groups between nodes. The reader pulls one page per call, which gives backpressure and a deadline for a stalled host. The
// pages form a stream in the backup format, so truncation and corruption are detected.
//
//   leaders := nothing -> JSON of LedGroups          open  := tables only u8 | count u16 | group u32 * -> id
//   readAt  := offset u64 | bytes at most u32 | id -> bytes, empty at the end. Can be repeated
//   close   := id -> nothing
//   hold    := held -> group u32 *                   openHeld := held -> id          release := cut -> nothing
//   held    := length u8 | cut | group u32 *
//   openEntries := (group u32 | previous index u64 | its term u64 | last index u64 | its term u64)* -> id

import { PeriodicTask } from '#base/async/periodic-task'
import { sleep } from '#base/async/sleep'
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import { readUint64, writeUint64 } from '#base/binary/bytes'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { RpcClient, RpcServer, UnaryHandler } from '#contract/client/cluster/rpc'
import type { GroupId, NodeId } from '#raft'
import { type BackupRecord, readBackup } from '../backup-format.ts'
import { type EntryRange, type GroupContent, type GroupSource, HOLD_CATCH_UP_MS, type LedGroups } from './group-exporter.ts'
import { encodeRecords } from './group-records.ts'
import { OpenExport } from './open-export.ts'

const SERVICE = 'GroupExport'
const PAGE_BYTES = 1024 * 1024
/** Each export pins a view of the store. */
const EXPORTS_MAX = 16
const QUERY_MS = 3_000
const READ_MS = 30_000
/** How long a read is repeated after its first failure. */
const RESUME_MS = 20_000
/** Well within the minute after which a host closes an unread export. */
const KEEP_OPEN_MS = 15_000
const RETRY_MS = 250
/** Reads shrink to take at most this long, because other calls and the keepalives of the connection wait behind them. */
const READ_TARGET_MS = 1_000
const READ_BYTES_MIN = 16 * 1024
const READ_AT_HEADER_BYTES = 12
/** Release 0.4.0 calls `readAt` only for ids that begin with this. */
const ID_PREFIX = 'r'
const EMPTY = Buffer.alloc(0)

export class ExportService implements Component {
  readonly name = 'group exports'
  readonly #ports: Pick<Ports, 'clock' | 'random'>
  readonly #source: GroupSource
  readonly #exports = new Map<string, OpenExport>()
  #isRunning = false

  constructor(ports: Pick<Ports, 'clock' | 'random'>, server: RpcServer, source: GroupSource) {
    this.#ports = ports
    this.#source = source
    const unary = new Map<string, UnaryHandler>([
      ['leaders', async () => Buffer.from(JSON.stringify(await this.#runningSource().ledGroups()))],
      ['open', async (request) => this.#open(this.#runningSource().records(...decodeOpenRequest(request)))],
      ['hold', async (request) => encodeGroups(await this.#runningSource().hold(...decodeHeld(request)))],
      ['openHeld', async (request) => this.#open(this.#runningSource().heldRecords(...decodeHeld(request)))],
      ['openEntries', async (request) => this.#open(this.#runningSource().entriesAfter(decodeRanges(request)))],
      ['release', (cut) => source.release(cut.toString()).then(() => EMPTY)],
      ['readAt', (request) => this.#readAt(request)],
      ['close', (id) => this.#close(id.toString())],
    ])
    server.register(SERVICE, { unary, serverStream: new Map() })
  }

  async start(): Promise<void> {
    this.#isRunning = true
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await Promise.all([...this.#exports.keys()].map((id) => this.#close(id)))
  }

  #runningSource(): GroupSource {
    if (!this.#isRunning) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting or stopping')
    return this.#source
  }

  #open(records: AsyncIterable<BackupRecord>): Buffer {
    if (this.#exports.size >= EXPORTS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the node already serves ${EXPORTS_MAX} backups and snapshots`)
    const pages = paged(encodeRecords(records))
    const id = ID_PREFIX + this.#ports.random.bytes(8).toString('hex')
    this.#exports.set(id, new OpenExport(this.#ports.clock, pages, () => void this.#close(id)))
    return Buffer.from(id)
  }

  #exportOf(id: Buffer): OpenExport {
    const open = this.#exports.get(id.toString())
    if (open === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the node was stopped, or the reader was idle for a minute')
    return open
  }

  async #readAt(request: Buffer): Promise<Buffer> {
    if (request.length < READ_AT_HEADER_BYTES) throw malformed()
    const bytes = await this.#exportOf(request.subarray(READ_AT_HEADER_BYTES)).read(readUint64(request, 0))
    return bytes.subarray(0, request.readUInt32BE(8))
  }

  async #close(id: string): Promise<Buffer> {
    const open = this.#exports.get(id)
    this.#exports.delete(id)
    await open?.close()
    return EMPTY
  }
}

export class RemoteGroupSource implements GroupSource {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Ports['clock']
  readonly #node: NodeId

  constructor(client: Pick<RpcClient, 'unary'>, clock: Ports['clock'], node: NodeId) {
    this.#clock = clock
    this.#client = client
    this.#node = node
  }

  async ledGroups(): Promise<LedGroups> {
    return JSON.parse((await this.#call('leaders', EMPTY, QUERY_MS)).toString()) as LedGroups
  }

  records(groups: readonly GroupId[], content: GroupContent): AsyncIterable<BackupRecord> {
    return readBackup(this.#pages('open', encodeOpenRequest(groups, content)))
  }

  async hold(cut: string, groups: readonly GroupId[]): Promise<readonly GroupId[]> {
    return readGroups(new ByteReader(await this.#call('hold', encodeHeld(cut, groups), HOLD_CATCH_UP_MS + QUERY_MS), malformed))
  }

  heldRecords(cut: string, groups: readonly GroupId[]): AsyncIterable<BackupRecord> {
    return readBackup(this.#pages('openHeld', encodeHeld(cut, groups)))
  }

  entriesAfter(ranges: readonly EntryRange[]): AsyncIterable<BackupRecord> {
    return readBackup(this.#pages('openEntries', encodeRanges(ranges)))
  }

  async release(cut: string): Promise<void> {
    await this.#call('release', Buffer.from(cut), QUERY_MS)
  }

  async *#pages(method: 'open' | 'openHeld' | 'openEntries', request: Buffer): AsyncGenerator<Buffer, void> {
    const id = await this.#call(method, request, QUERY_MS)
    try {
      yield* this.#resumablePages(id)
    } finally {
      // An export that cannot be closed expires.
      await this.#call('close', id, QUERY_MS).catch((error: unknown) => {
        if (!isPlatformError(error)) throw error
      })
    }
  }

  async *#resumablePages(id: Buffer): AsyncGenerator<Buffer, void> {
    let bytesMax = PAGE_BYTES / 4
    let failedAtMs: number | undefined
    for (let offset = 0; ; ) {
      const startedMs = this.#clock.monotonic()
      const page = await this.#call('readAt', encodeReadAt(offset, bytesMax, id), READ_MS).catch(async (error: unknown) => {
        failedAtMs ??= this.#clock.monotonic()
        if (!isLostCall(error) || this.#clock.monotonic() - failedAtMs >= RESUME_MS) throw error
        await sleep(this.#clock, RETRY_MS)
      })
      const tookMs = this.#clock.monotonic() - startedMs
      if (page === undefined || tookMs > READ_TARGET_MS) bytesMax = Math.max(READ_BYTES_MIN, bytesMax / 2)
      else if (tookMs < READ_TARGET_MS / 2) bytesMax = Math.min(PAGE_BYTES, 2 * bytesMax)
      if (page === undefined) continue
      if (page.length === 0) return
      failedAtMs = undefined
      const keepOpen = this.#keepOpen(id, offset)
      offset += page.length
      try {
        yield page
      } finally {
        keepOpen.stop()
      }
    }
  }

  /** Repeats the last read without its bytes, while a slow download takes them. */
  #keepOpen(id: Buffer, offset: number): PeriodicTask {
    const task = new PeriodicTask(this.#clock, KEEP_OPEN_MS, async () => {
      await this.#call('readAt', encodeReadAt(offset, 0, id), QUERY_MS).catch(ignoreFailure)
    })
    task.start()
    return task
  }

  #call(method: string, request: Buffer, deadlineMs: number): Promise<Buffer> {
    return this.#client.unary(this.#node, `${SERVICE}/${method}`, request, deadlineMs)
  }
}

/** A host that refuses connections has exited, and its exports are gone. */
const isLostCall = (error: unknown): boolean =>
  isPlatformError(error) &&
  (error.code === ERROR_CODES.outcomeUnknown || (error.code === ERROR_CODES.unreachable && error.detail['isRefused'] !== true))

function encodeReadAt(offset: number, bytesMax: number, id: Buffer): Buffer {
  const request = Buffer.concat([Buffer.alloc(READ_AT_HEADER_BYTES), id])
  writeUint64(request, offset, 0)
  request.writeUInt32BE(bytesMax, 8)
  return request
}

function encodeOpenRequest(groups: readonly GroupId[], content: GroupContent): Buffer {
  const writer = new ByteWriter().uint8(Number(content === 'tables')).uint16(groups.length)
  for (const group of groups) writer.uint32(group)
  return writer.take()
}

function decodeOpenRequest(request: Buffer): [groups: readonly GroupId[], content: GroupContent] {
  const reader = new ByteReader(request, malformed)
  const content = reader.uint8() === 0 ? 'everything' : 'tables'
  const groups = reader.list(reader.uint16(), () => reader.uint32())
  reader.end()
  return [groups, content]
}

const encodeHeld = (cut: string, groups: readonly GroupId[]): Buffer =>
  Buffer.concat([Buffer.of(cut.length), Buffer.from(cut), encodeGroups(groups)])

function decodeHeld(request: Buffer): [cut: string, groups: readonly GroupId[]] {
  const reader = new ByteReader(request, malformed)
  return [reader.bytes(reader.uint8()).toString(), readGroups(reader)]
}

const encodeGroups = (groups: readonly GroupId[]): Buffer => groups.reduce((writer, group) => writer.uint32(group), new ByteWriter()).take()

const readGroups = (reader: ByteReader): readonly GroupId[] => reader.list(Math.ceil(reader.remaining / 4), () => reader.uint32())

function encodeRanges(ranges: readonly EntryRange[]): Buffer {
  const writer = new ByteWriter()
  for (const { group, after, last } of ranges)
    writer.uint32(group).uint64(after.index).uint64(after.term).uint64(last.index).uint64(last.term)
  return writer.take()
}

function decodeRanges(request: Buffer): readonly EntryRange[] {
  const reader = new ByteReader(request, malformed)
  const entryId = () => ({ index: reader.uint64(), term: reader.uint64() })
  const ranges: EntryRange[] = []
  while (reader.remaining > 0) ranges.push({ group: reader.uint32(), after: entryId(), last: entryId() })
  return ranges
}

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.invalid, 'malformed message of a group export')

/** Yields pages that are neither empty nor larger than PAGE_BYTES. */
async function* paged(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  let parts: Buffer[] = []
  let bytes = 0
  for await (let chunk of chunks) {
    while (bytes + chunk.length >= PAGE_BYTES) {
      yield Buffer.concat([...parts, chunk], PAGE_BYTES)
      chunk = chunk.subarray(PAGE_BYTES - bytes)
      parts = []
      bytes = 0
    }
    parts.push(chunk)
    bytes += chunk.length
  }
  if (bytes > 0) yield Buffer.concat(parts, bytes)
}

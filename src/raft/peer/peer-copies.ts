// SPDX-License-Identifier: Apache-2.0
// Fetches corrupt entries from other replicas. Entries with the same index and term are identical in every log.
//
//   request := group u32 | index u64
//   reply   := the data of the entry

import { sleep } from '#base/async/sleep'
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import { AdaptiveDeadlines } from '#contract/client/cluster/adaptive-deadlines'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { GroupId, LogIndex, NodeId } from '../core/message.ts'
import type { EntryCopies } from '../log-store.ts'

const SERVICE = 'LogCopies'
const CALL = 'entry'
const REQUEST_BYTES = 12

const CALL_TIMEOUT_MS = 5_000
/** How long unresponsive peers are retried. */
const FETCH_TIMEOUT_MS = 10_000
const RETRY_MS = 200
/** Errors that are not retried: the peer has no intact copy. */
const FINAL: ReadonlySet<ErrorCode> = new Set([ERROR_CODES.dataDamaged, ERROR_CODES.offsetOutOfRange, ERROR_CODES.notFound])

/** The logs of this node. */
export interface CopiedLogs {
  /** The members of the group according to the local configuration. */
  replicasOf(group: GroupId): readonly NodeId[]
  /** The locally stored data of an entry. Rejects with notFound if the group is not running, or like `LogStore.readLocal`. */
  entryData(group: GroupId, index: LogIndex): Promise<Buffer>
}

export class PeerCopies implements EntryCopies {
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #node: NodeId
  readonly #client: AdaptiveDeadlines
  readonly #server: RpcServer
  readonly #restored: Counter
  /** By group and index, so that concurrent readers share one fetch. */
  readonly #inFlight = new Map<string, Promise<Buffer | undefined>>()
  #logs: CopiedLogs | undefined

  constructor(
    ports: Pick<Ports, 'clock' | 'logger' | 'metrics'>,
    node: NodeId,
    { client, server }: { readonly client: RpcClient; readonly server: RpcServer },
  ) {
    this.#ports = ports
    this.#node = node
    this.#client = new AdaptiveDeadlines(client, ports.clock)
    this.#server = server
    this.#restored = ports.metrics.counter(
      'robustmq_raft_entries_restored_total',
      'Corrupt log entries that were repaired from another replica.',
    )
  }

  /** Starts serving these logs to peers. Until then `fetch` finds nothing. */
  serve(logs: CopiedLogs): void {
    this.#logs = logs
    const reply = async (request: Buffer): Promise<Buffer> => {
      if (request.length !== REQUEST_BYTES) throw new PlatformError(ERROR_CODES.invalid, `an entry is asked for in ${REQUEST_BYTES} bytes`)
      return await logs.entryData(request.readUInt32BE(0), readUint64(request, 4))
    }
    this.#server.register(SERVICE, { unary: new Map([[CALL, reply]]), serverStream: new Map() })
  }

  fetch(group: GroupId, index: LogIndex, isValid: (data: Buffer) => boolean): Promise<Buffer | undefined> {
    const key = `${group} ${index}`
    const known = this.#inFlight.get(key)
    if (known !== undefined) return known
    const fetching = this.#fetch(group, index, isValid).finally(() => this.#inFlight.delete(key))
    this.#inFlight.set(key, fetching)
    return fetching
  }

  async #fetch(group: GroupId, index: LogIndex, isValid: (data: Buffer) => boolean): Promise<Buffer | undefined> {
    const { clock, logger } = this.#ports
    const deadlineMs = clock.monotonic() + FETCH_TIMEOUT_MS
    const request = Buffer.allocUnsafe(REQUEST_BYTES)
    request.writeUInt32BE(group, 0)
    writeUint64(request, index, 4)
    let remaining = (this.#logs?.replicasOf(group) ?? []).filter((node) => node !== this.#node)
    while (remaining.length > 0) {
      const silent: NodeId[] = []
      for (const node of remaining) {
        const reply = await this.#request(node, request)
        if (reply === 'silent') silent.push(node)
        else if (reply !== 'none' && isValid(reply)) {
          this.#restored.add(1)
          logger.log('warn', 'repaired a corrupt log entry from another replica', { group, index, node })
          return reply
        }
      }
      if (clock.monotonic() >= deadlineMs) return undefined
      if (silent.length > 0) await sleep(clock, RETRY_MS)
      remaining = silent
    }
    return undefined
  }

  async #request(node: NodeId, request: Buffer): Promise<Buffer | 'none' | 'silent'> {
    try {
      return await this.#client.unary(node, `${SERVICE}/${CALL}`, request, CALL_TIMEOUT_MS)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return FINAL.has(error.code) ? 'none' : 'silent'
    }
  }
}

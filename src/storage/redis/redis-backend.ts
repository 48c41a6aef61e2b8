// SPDX-License-Identifier: Apache-2.0
// An archive in Redis or Valkey. An object's keys are written and deleted atomically.
//
//   PREFIX:names             sorted set of the names, all with the score 0
//   PREFIX:sizes             hash: bytes of each object
//   PREFIX:chunk:NAME:N      string

import { ConnectionPool } from '#base/async/connection-pool'
import { messageOf } from '#base/error'
import type { RedisConnection } from '#base/port/backends'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'
import {
  type ArchiveLocation,
  type Backend,
  type BackendDeps,
  BEYOND_NAMES,
  bytesOf,
  misconfigured,
  PAGE_OBJECTS,
  type Transfer,
  unreachable,
} from '../backend.ts'
import { chunkCount, chunksOf, readInPieces } from '../chunks.ts'
import { databaseAddress } from '../database-address.ts'
import { awaitDisk, readInfo, requireDurable } from './durability.ts'
import { ReplicaWait } from './replica-wait.ts'

/** A script, because a server that is out of memory refuses MULTI just when deletion matters most. */
const REMOVE = "redis.call('UNLINK', unpack(KEYS, 3)) redis.call('ZREM', KEYS[1], ARGV[1]) redis.call('HDEL', KEYS[2], ARGV[1])"

const ADVICE: readonly (readonly [answer: RegExp, failure: typeof unreachable, advice: string])[] = [
  [/^(WRONGPASS|NOAUTH|ERR (AUTH|invalid password))/, misconfigured, 'the server does not accept user and password'],
  [/^NOPERM|can't (run|access)/, misconfigured, 'the user lacks a permission'],
  [/^(MOVED|CROSSSLOT)/, misconfigured, 'Redis Cluster cannot hold an archive'],
  [/^WRONGTYPE/, misconfigured, 'another application uses keys with this prefix'],
  [/^(ERR DB index|DENIED)/, misconfigured, 'the server refuses the connection'],
  [/^OOM/, unreachable, 'the memory of the server is full'],
  [/^NOREPLICAS/, unreachable, 'the server has fewer replicas than its min-replicas-to-write'],
  [/^READONLY/, unreachable, 'the server is read-only, as a replica is'],
]

export class RedisBackend implements Backend {
  readonly #deps: BackendDeps
  readonly #prefix: string
  readonly #names: string
  readonly #sizes: string
  readonly #connections: ConnectionPool<RedisConnection>
  readonly #replicas: ReplicaWait

  constructor(deps: BackendDeps, location: ArchiveLocation) {
    this.#deps = deps
    this.#replicas = new ReplicaWait(deps.clock)
    this.#prefix = (location.prefix ?? 'robustmq').replace(/:$/, '')
    this.#names = `${this.#prefix}:names`
    this.#sizes = `${this.#prefix}:sizes`
    this.#connections = new ConnectionPool(deps.clock, (lifetime) => deps.backends.redis(databaseAddress(location), lifetime))
  }

  put(name: string, parts: readonly Buffer[], { signal, progressed }: Transfer): Promise<void> {
    return this.#use(signal, async (redis) => {
      const info = await readInfo(redis)
      requireDurable(info)
      await redis.send(['MULTI'])
      progressed()
      let chunk = 0
      for (const content of chunksOf(parts)) {
        await redis.send(['SET', this.#keyOf(name, chunk++), content])
        progressed()
      }
      await redis.send(['HSET', this.#sizes, name, String(bytesOf(parts))])
      await redis.send(['ZADD', this.#names, '0', name])
      const refusal = ((await redis.send(['EXEC'])) as readonly unknown[]).find((response) => response instanceof Error)
      if (refusal !== undefined) throw refusal
      this.#deps.warn([await awaitDisk(redis), await this.#replicas.confirm(redis, info)])
    })
  }

  read(name: string, ranges: readonly ByteRange[], { signal, progressed }: Transfer): Promise<readonly Buffer[] | undefined> {
    return this.#use(signal, async (redis) => {
      const readAll = (): Promise<readonly Buffer[]> =>
        readInPieces(ranges, progressed, (pieces) => {
          const commands = pieces.map(({ chunk, offset, length }) => [
            'GETRANGE',
            this.#keyOf(name, chunk),
            `${offset}`,
            `${offset + length - 1}`,
          ])
          return Promise.all(commands.map((command) => redis.send(command) as Promise<Buffer>))
        })
      const buffers = await readAll()
      if (bytesOf(buffers) === bytesOf(ranges)) return buffers
      // The object may have been written after the first read.
      if ((await redis.send(['HEXISTS', this.#sizes, name])) === 1) return await readAll()
      if ((await readInfo(redis)).get('role') === 'slave') throw unreachable('the server is a read-only replica, which may not have it yet')
      return undefined
    })
  }

  list(prefix: string, after: string, { signal }: Transfer): Promise<readonly StoredObject[]> {
    const from = after < prefix ? `[${prefix}` : `(${after}`
    return this.#use(signal, async (redis) => {
      const command = ['ZRANGEBYLEX', this.#names, from, `(${prefix}${BEYOND_NAMES}`, 'LIMIT', '0', `${PAGE_OBJECTS}`]
      const names = ((await redis.send(command)) as readonly Buffer[]).map(String)
      const sizes = await this.#sizesOf(redis, names)
      // An object deleted between the two commands is listed with size 0.
      return names.map((name, at) => ({ name, bytes: sizes[at] ?? 0 }))
    })
  }

  remove(names: readonly string[], { signal }: Transfer): Promise<void> {
    return this.#use(signal, async (redis) => {
      const sizes = await this.#sizesOf(redis, names)
      const commands = names.flatMap((name, at) => {
        const bytes = sizes[at]
        if (bytes === undefined) return []
        const keys = [this.#names, this.#sizes, ...Array.from({ length: chunkCount(bytes) }, (_, chunk) => this.#keyOf(name, chunk))]
        return [['EVAL', REMOVE, `${keys.length}`, ...keys, name]]
      })
      await Promise.all(commands.map((command) => redis.send(command)))
    })
  }

  close(): void {
    this.#connections.closeIdle()
  }

  #keyOf(name: string, chunk: number): string {
    return `${this.#prefix}:chunk:${name}:${chunk}`
  }

  async #sizesOf(redis: RedisConnection, names: readonly string[]): Promise<readonly (number | undefined)[]> {
    const sizes = names.length === 0 ? [] : ((await redis.send(['HMGET', this.#sizes, ...names])) as readonly (Buffer | null)[])
    return sizes.map((size) => (size === null ? undefined : Number(String(size))))
  }

  #use<T>(signal: AbortSignal, work: (redis: RedisConnection) => Promise<T>): Promise<T> {
    return this.#connections.use(signal, work).catch((error: unknown) => {
      const response = messageOf(error)
      const [, failure, advice] = ADVICE.find(([pattern]) => pattern.test(response)) ?? []
      throw failure?.(`${advice}: ${response}`) ?? error
    })
  }
}

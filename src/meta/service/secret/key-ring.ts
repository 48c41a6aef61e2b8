// SPDX-License-Identifier: Apache-2.0
// The keys of stored secrets. They travel only between nodes and rest only in their key files; the metadata lists their ids (D-3960).
//
// A cluster normally has one key. The set only grows, so a second key, made while the first was lost, loses nothing when the first returns.
import { Backoff } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import type { Component } from '#base/component'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { NONCE_BYTES } from '#base/port/hashing'
import type { Ports } from '#base/port/ports'
import type { Random } from '#base/port/random'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'
import { idOfKey, KEY_BYTES, keyIdOf, readKeyFile, writeKeyFile } from './key-file.ts'

type KeyRequests = {
  /** Stores the sender's keys durably, and responds with the receiver's. */
  readonly exchange: (keys: readonly string[]) => Promise<readonly string[]>
}

type KeyPorts = Pick<Ports, 'clock' | 'disk' | 'hashing' | 'random'>

const EXCHANGE_MS_MAX = 2_000
const PREPARE_MS_MAX = 20_000
const RETRY = { initialMs: 100, maxMs: 30_000 }

export class KeyRing implements Component {
  readonly name = 'encryption keys'
  readonly #ports: KeyPorts
  readonly #random: Random
  /** The ids of the keys that may have encrypted something. */
  readonly #ids: SerialTable<true>
  readonly #nodes: ClusterQueryClient<KeyRequests>
  readonly #voters: () => readonly number[]
  readonly #sleeper: Sleeper
  /** By id. All are in the key file. */
  readonly #keys = new Map<string, string>()
  readonly #listeners = new Set<() => void>()
  /** A new key whose id is being committed. Of concurrent candidates one is listed, and the others are dropped. */
  #candidate: string | undefined
  #current: Promise<string> | undefined
  #storing: Promise<unknown> = Promise.resolve()
  #isFetching = false
  #isStopped = false

  /** `voters` are those of the root group. */
  constructor(ports: KeyPorts, tables: ClusterTables, nodes: ClusterQueries, voters: () => readonly number[]) {
    this.#ports = ports
    this.#random = ports.random.stream('encryption')
    this.#ids = tables.serialTable('encryption-keys', (value) => (value === true ? value : undefined))
    this.#voters = voters
    this.#sleeper = new Sleeper(ports.clock)
    this.#nodes = nodes.share<KeyRequests>('encryptionKeys', {
      exchange: async (keys) => {
        await this.#store(keys)
        return [...this.#keys.values(), ...(this.#candidate === undefined ? [] : [this.#candidate])]
      },
    })
  }

  /** Does not wait for a key that no node provides at once. */
  async start(): Promise<void> {
    await this.#store([])
    let fetching: Promise<void> | undefined
    await this.#ids.watch(() => {
      fetching = this.#fetchMissing()
    })
    await fetching
  }

  interrupt(): void {
    this.#isStopped = true
    this.#sleeper.wake()
  }

  async stop(): Promise<void> {
    this.interrupt()
    await this.#storing
  }

  /** Looks for a key that the operator has just added to the file. */
  reload(): void {
    this.#sleeper.wake()
  }

  /** Calls `listener` when this node has got a key. Returns a function that unsubscribes. */
  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Resolves with the key that encrypts, once a quorum has stored it: a secret must survive whatever its entry survives. */
  prepare(): Promise<string> {
    this.#current ??= this.#choose().catch((error: unknown) => {
      this.#current = undefined
      throw error
    })
    return this.#current
  }

  /** The result decrypts only with the same `context`. Rejects like `prepare`. */
  async encrypt(text: string, context: string): Promise<string> {
    const { hashing } = this.#ports
    const key = await this.prepare()
    const bytes = hashing.encrypt(Buffer.from(key, 'base64url'), this.#random.bytes(NONCE_BYTES), Buffer.from(text), context)
    return `${idOfKey(hashing, key)}.${bytes.toString('base64url')}`
  }

  /** Undefined without the key, or if the ciphertext was altered. */
  decrypt(ciphertext: string, context: string): string | undefined {
    const id = keyIdOf(ciphertext)
    const key = this.#keys.get(id)
    if (key === undefined) return undefined
    const bytes = Buffer.from(ciphertext.slice(id.length + 1), 'base64url')
    return this.#ports.hashing.decrypt(Buffer.from(key, 'base64url'), bytes, context)?.toString()
  }

  async #choose(): Promise<string> {
    const { clock } = this.#ports
    const deadlineMs = clock.monotonic() + PREPARE_MS_MAX
    for (const backoff = new Backoff({ ...RETRY, maxMs: EXCHANGE_MS_MAX }); !this.#isStopped && clock.monotonic() < deadlineMs; ) {
      const [key] = [...this.#ids.entries.keys()].flatMap((id) => this.#keys.get(id) ?? [])
      const listed = this.#ids.entries.size
      if (!(await this.#exchange())) await this.#sleeper.sleep(backoff.next())
      else if (key !== undefined) return key
      else if (listed === this.#ids.entries.size && this.#missingCount === listed) await this.#create()
    }
    throw new PlatformError(ERROR_CODES.notReady, 'a quorum of the nodes must store the key that encrypts secrets; try again')
  }

  async #create(): Promise<void> {
    const key = this.#random.bytes(KEY_BYTES).toString('base64url')
    this.#candidate = key
    try {
      if (await this.#ids.commit(new Map([[idOfKey(this.#ports.hashing, key), true]]))) await this.#store([key])
    } finally {
      this.#candidate = undefined
    }
  }

  get #missingCount(): number {
    return [...this.#ids.entries.keys()].filter((id) => !this.#keys.has(id)).length
  }

  /** Resolves after the first attempt. The attempts continue for as long as a listed key is missing. */
  async #fetchMissing(): Promise<void> {
    if (this.#missingCount === 0) return
    if (this.#isFetching) return this.#sleeper.wake()
    this.#isFetching = true
    await this.#exchange().catch(ignoreFailure)
    void this.#keepFetching()
  }

  async #keepFetching(): Promise<void> {
    for (const backoff = new Backoff(RETRY); this.#missingCount > 0 && !this.#isStopped; ) {
      await this.#sleeper.sleep(backoff.next())
      if (!this.#isStopped) await this.#exchange().catch(ignoreFailure)
    }
    this.#isFetching = false
  }

  /** Exchanges keys with all nodes. Resolves with whether a quorum has responded. */
  async #exchange(): Promise<boolean> {
    const { answers } = await this.#nodes.all('exchange', [[...this.#keys.values()]], { withinMs: EXCHANGE_MS_MAX })
    await this.#store(answers.flatMap(({ value }) => value).filter((key) => this.#ids.entries.has(idOfKey(this.#ports.hashing, key))))
    const voters = this.#voters()
    return answers.filter(({ node }) => voters.includes(node)).length > voters.length / 2
  }

  /** Merges `added`, the known keys and the file, which an operator may have replaced or extended. */
  #store(added: readonly string[]): Promise<void> {
    const { disk, hashing } = this.#ports
    const stored = this.#storing.then(async () => {
      const inFile = new Set(await readKeyFile(disk))
      const all = new Set([...inFile, ...this.#keys.values(), ...added])
      if (all.size > inFile.size) await writeKeyFile(disk, all)
      if (all.size === this.#keys.size) return
      for (const key of all) this.#keys.set(idOfKey(hashing, key), key)
      for (const listener of this.#listeners) listener()
    })
    this.#storing = stored.catch(ignoreFailure)
    return stored
  }
}

// SPDX-License-Identifier: Apache-2.0
// The Hashing port on virtual time. A slow key derivation takes virtual time but no CPU time, because one plain hash of its inputs replaces
// it.
import { createHash, createHmac } from 'node:crypto'
import type { ForeignHash, HashDigest, Hashing, LegacyDigest, ScryptCost } from '#base/port/hashing'
import { NodeHashing } from '../../../src/runtime/node-hashing.ts'
import { type Incarnation, never } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

/** Mean time of a slow derivation. */
const DERIVATION_MS = 60

export class SimHashing implements Hashing {
  readonly encrypt = NodeHashing.prototype.encrypt
  readonly decrypt = NodeHashing.prototype.decrypt
  readonly #world: World
  readonly #incarnation: Incarnation
  readonly #random: SimRandom

  constructor(world: World, incarnation: Incarnation, random: SimRandom) {
    this.#world = world
    this.#incarnation = incarnation
    this.#random = random
  }

  scrypt(password: Buffer, salt: Buffer, { rounds, blockSize, parallel }: ScryptCost, length: number): Promise<Buffer> {
    return this.#derive(password, salt, `scrypt ${rounds} ${blockSize} ${parallel}`, length)
  }

  pbkdf2(password: Buffer, salt: Buffer, iterations: number, digest: HashDigest): Promise<Buffer> {
    return this.#derive(password, salt, `pbkdf2 ${iterations} ${digest}`, digest === 'sha256' ? 32 : 64)
  }

  async matches(kind: ForeignHash): Promise<boolean> {
    throw new Error(`simulated nodes have no users with ${kind}`)
  }

  hmac(digest: HashDigest, key: Buffer, content: Buffer | string): Buffer {
    return createHmac(digest, key).update(content).digest()
  }

  hash(digest: HashDigest | LegacyDigest, content: Buffer): Buffer {
    return createHash(digest).update(content).digest()
  }

  isEqual(a: Buffer, b: Buffer): boolean {
    return a.equals(b)
  }

  #derive(password: Buffer, salt: Buffer, parameters: string, length: number): Promise<Buffer> {
    if (!this.#incarnation.alive) return never()
    const key = createHash('shake256', { outputLength: length })
      .update(createHmac('sha256', salt).update(password).digest())
      .update(parameters)
    return new Promise((resolve) => {
      this.#world.schedule('hash', this.#incarnation, this.#random.delayMs(DERIVATION_MS), () => resolve(key.digest()))
    })
  }
}

// SPDX-License-Identifier: Apache-2.0
// Hashing and encryption with OpenSSL. Key derivations share the thread pool with fsyncs, so only a few run at a time.
import { createCipheriv, createDecipheriv, createHash, createHmac, pbkdf2, scrypt, timingSafeEqual } from 'node:crypto'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import { type ForeignHash, type HashDigest, type Hashing, type LegacyDigest, NONCE_BYTES, type ScryptCost } from '#base/port/hashing'

/** Derivations in the thread pool at a time: each occupies a core. */
const RUNNING_MAX = 4
const TAG_BYTES = 16

type Done<T> = (error: Error | null, result?: T) => void

export class NodeHashing implements Hashing {
  readonly #waitingMax: number
  #waiting: (() => void)[] = []
  #running = 0

  /** `waitingMax` bounds the queue of derivations. */
  constructor(waitingMax: number) {
    this.#waitingMax = waitingMax
  }

  scrypt(password: Buffer, salt: Buffer, { rounds, blockSize, parallel }: ScryptCost, length: number): Promise<Buffer> {
    // OpenSSL needs slightly more than the nominal 128 * N * r bytes.
    const options = { N: rounds, r: blockSize, p: parallel, maxmem: 256 * rounds * blockSize }
    return this.#derive((done) => scrypt(password, salt, length, options, done))
  }

  pbkdf2(password: Buffer, salt: Buffer, iterations: number, digest: HashDigest): Promise<Buffer> {
    return this.#derive((done) => pbkdf2(password, salt, iterations, digest === 'sha256' ? 32 : 64, digest, done))
  }

  /** The optional packages also run in the thread pool. */
  async matches(kind: ForeignHash, password: Buffer, hash: string): Promise<boolean> {
    const verify = kind === 'bcrypt' ? await verifierOfBcrypt() : await verifierOfArgon2()
    return this.#derive((done: Done<boolean>) => {
      verify(password, hash).then((isRight) => done(null, isRight), done)
    })
  }

  hmac(digest: HashDigest | LegacyDigest, key: Buffer, content: Buffer | string): Buffer {
    return createHmac(digest, key).update(content).digest()
  }

  hash(digest: HashDigest | LegacyDigest, content: Buffer): Buffer {
    return createHash(digest).update(content).digest()
  }

  encrypt(key: Buffer, nonce: Buffer, content: Buffer, context: string): Buffer {
    const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(context))
    return Buffer.concat([nonce, cipher.update(content), cipher.final(), cipher.getAuthTag()])
  }

  decrypt(key: Buffer, bytes: Buffer, context: string): Buffer | undefined {
    try {
      const decipher = createDecipheriv('aes-256-gcm', key, bytes.subarray(0, NONCE_BYTES), { authTagLength: TAG_BYTES })
      decipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-TAG_BYTES))
      return Buffer.concat([decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()])
    } catch {
      return undefined
    }
  }

  isEqual(a: Buffer, b: Buffer): boolean {
    return a.length === b.length && timingSafeEqual(a, b)
  }

  #derive<T = Buffer>(derivation: (done: Done<T>) => void): Promise<T> {
    if (this.#running >= RUNNING_MAX && this.#waiting.length >= this.#waitingMax) {
      const detail = { waiting: this.#waiting.length }
      return Promise.reject(
        new PlatformError(ERROR_CODES.quotaExceeded, 'too many passwords wait to be checked; try again later', { detail }),
      )
    }
    return new Promise((resolve, reject) => {
      const done: Done<T> = (error, result): void => {
        this.#running--
        this.#waiting.shift()?.()
        if (error === null) resolve(result as T)
        else reject(error)
      }
      const run = (): void => {
        this.#running++
        // Invalid parameters throw synchronously.
        try {
          derivation(done)
        } catch (error) {
          done(error as Error)
        }
      }
      if (this.#running < RUNNING_MAX) run()
      else this.#waiting.push(run)
    })
  }
}

type Verifier = (password: Buffer, hash: string) => Promise<boolean>

async function verifierOfBcrypt(): Promise<Verifier> {
  const { verify } = await loadOptional('@node-rs/bcrypt', () => import('@node-rs/bcrypt'))
  return (password, hash) => verify(password, hash)
}

async function verifierOfArgon2(): Promise<Verifier> {
  const { verify } = await loadOptional('@node-rs/argon2', () => import('@node-rs/argon2'))
  return (password, hash) => verify(hash, password)
}

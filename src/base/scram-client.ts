// SPDX-License-Identifier: Apache-2.0
// The client side of SCRAM (RFC 5802, RFC 7677), including verification of the server's signature.

import { PlatformError } from './error.ts'
import { ERROR_CODES } from './error-code.ts'
import type { HashDigest, Hashing } from './port/hashing.ts'
import { saslprep } from './text/saslprep.ts'

const DIGESTS: ReadonlyMap<string, HashDigest> = new Map([
  ['SCRAM-SHA-256', 'sha256'],
  ['SCRAM-SHA-512', 'sha512'],
])

/** The GS2 header: no channel binding and no authorization identity. */
const HEADER = 'n,,'
/** Bounds the CPU time that a broker can demand. */
const ITERATIONS_MAX = 10_000_000

export const isScram = (method: string): boolean => DIGESTS.has(method)

/** One authentication exchange. */
export class ScramClient {
  readonly #digest: HashDigest
  readonly #password: Buffer
  readonly #hashing: Hashing
  readonly #nonce: string
  readonly #bare: string
  #serverSignature: Buffer | undefined

  /**
   * `password` is hashed as given, since the RFC asks for SASLprep and Kafka applies none. `nonce`: printable, without a comma, and new
   * for each exchange.
   */
  constructor(method: string, userName: string, password: Buffer, hashing: Hashing, nonce: string) {
    this.#digest = DIGESTS.get(method) ?? 'sha256'
    this.#password = password
    this.#hashing = hashing
    this.#nonce = nonce
    const name = (saslprep(userName) ?? userName).replaceAll('=', '=3D').replaceAll(',', '=2C')
    this.#bare = `n=${name},r=${nonce}`
  }

  clientFirst(): Buffer {
    return Buffer.from(HEADER + this.#bare)
  }

  /** Returns the client-final message. Rejects with configInvalid for an invalid challenge. */
  async clientFinal(challenge: Buffer): Promise<Buffer> {
    const serverFirst = challenge.toString()
    const [, nonce = '', salt = '', iterations = ''] = /^r=([^,]+),s=([A-Za-z0-9+/=]+),i=(\d{1,9})(?:,.*)?$/.exec(serverFirst) ?? []
    if (!nonce.startsWith(this.#nonce) || nonce === this.#nonce || Number(iterations) < 1 || Number(iterations) > ITERATIONS_MAX)
      throw new PlatformError(ERROR_CODES.configInvalid, 'the broker sent an invalid SCRAM challenge')
    const hashing = this.#hashing
    const salted = await hashing.pbkdf2(this.#password, Buffer.from(salt, 'base64'), Number(iterations), this.#digest)
    const withoutProof = `c=${Buffer.from(HEADER).toString('base64')},r=${nonce}`
    const signed = `${this.#bare},${serverFirst},${withoutProof}`
    const clientKey = hashing.hmac(this.#digest, salted, 'Client Key')
    const signature = hashing.hmac(this.#digest, hashing.hash(this.#digest, clientKey), signed)
    this.#serverSignature = hashing.hmac(this.#digest, hashing.hmac(this.#digest, salted, 'Server Key'), signed)
    const proof = Buffer.from(clientKey.map((byte, at) => byte ^ (signature[at] as number)))
    return Buffer.from(`${withoutProof},p=${proof.toString('base64')}`)
  }

  /** Verifies the signature in the server-final message. */
  verifyServer(last: Buffer): boolean {
    const expected = this.#serverSignature
    const args = Buffer.from(/^v=([A-Za-z0-9+/=]+)/.exec(last.toString())?.[1] ?? '', 'base64')
    return expected !== undefined && args.length === expected.length && this.#hashing.isEqual(args, expected)
  }
}

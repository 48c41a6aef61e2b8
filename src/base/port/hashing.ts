// SPDX-License-Identifier: Apache-2.0
// Cryptographic hashing and encryption. Password hashes run off the event loop with bounded concurrency.

export type HashDigest = 'sha256' | 'sha512'
/** Only for verifying imported passwords, and where a protocol prescribes one. */
export type LegacyDigest = 'md5' | 'sha1'

/** Cost of scrypt (RFC 7914): `rounds` is N, a power of two; `blockSize` is r; `parallel` is p. Memory is 128 * N * r bytes. */
export interface ScryptCost {
  readonly rounds: number
  readonly blockSize: number
  readonly parallel: number
}

/** Self-describing hash formats that embed their cost and salt. */
export type ForeignHash = 'bcrypt' | 'argon2'

export const NONCE_BYTES = 12

/** Asynchronous methods reject with quotaExceeded when the queue is full, so that a login flood cannot exhaust memory. */
export interface Hashing {
  scrypt(password: Buffer, salt: Buffer, cost: ScryptCost, length: number): Promise<Buffer>
  /** PBKDF2-HMAC (RFC 8018) with the digest's output length: SCRAM's Hi(). */
  pbkdf2(password: Buffer, salt: Buffer, iterations: number, digest: HashDigest): Promise<Buffer>
  /** Verifies a password against a self-describing hash. */
  matches(kind: ForeignHash, password: Buffer, hash: string): Promise<boolean>
  hmac(digest: HashDigest | LegacyDigest, key: Buffer, content: Buffer | string): Buffer
  hash(digest: HashDigest | LegacyDigest, content: Buffer): Buffer
  /** AES-256-GCM, with `context` as additional data. Returns the nonce, the ciphertext and the tag. */
  encrypt(key: Buffer, nonce: Buffer, content: Buffer, context: string): Buffer
  /** Undefined unless `encrypt` has returned `bytes` for this key and context. */
  decrypt(key: Buffer, bytes: Buffer, context: string): Buffer | undefined
  /** Constant-time comparison. */
  isEqual(a: Buffer, b: Buffer): boolean
}

// SPDX-License-Identifier: Apache-2.0
// `robustmq --hash-password`. The password is read from standard input, which keeps it out of process lists and shell history.
import { formatStoredPassword, hashForScram, hashWithScrypt, ITERATIONS_DEFAULT, SALT_BYTES } from '#base/password'
import { CryptoRandom, NodeHashing } from '#runtime'
import type { HashAlgorithm } from '../arguments.ts'

/** Reads the whole input, without its trailing newline. */
export async function readPassword(input: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of input) chunks.push(chunk)
  return withoutLineEnd(Buffer.concat(chunks))
}

/** Returns the `password_hash` line for [[security.users]]. */
export async function hashPassword(form: HashAlgorithm, password: Buffer): Promise<string> {
  const hashing = new NodeHashing(1)
  const salt = new CryptoRandom().bytes(SALT_BYTES)
  const stored =
    form === 'scrypt'
      ? await hashWithScrypt(hashing, password, salt)
      : await hashForScram(hashing, form === 'scram-sha-256' ? 'sha256' : 'sha512', password, salt, ITERATIONS_DEFAULT)
  return `password_hash = "${formatStoredPassword(stored)}"\n`
}

function withoutLineEnd(bytes: Buffer): Buffer {
  const text = bytes.toString('latin1')
  return bytes.subarray(0, text.length - (/\r?\n$/.exec(text)?.[0].length ?? 0))
}

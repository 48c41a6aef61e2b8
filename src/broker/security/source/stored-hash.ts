// SPDX-License-Identifier: Apache-2.0
// Verifies passwords against the hash formats of external databases.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { pbkdf2Password } from '#base/foreign-password'
import { parseStoredPassword, preparedPassword, type StoredPassword, verifyPassword } from '#base/password'
import type { Hashing } from '#base/port/hashing'

export type PasswordFormat = 'described' | 'sha256' | 'salt-sha256' | 'sha256-salt' | 'pbkdf2-sha256' | 'pbkdf2-sha512' | 'plain'

export interface StoredHash {
  readonly hash: string
  /** From a separate column; empty if there is none. */
  readonly salt: string
}

export interface HashForm {
  readonly format: PasswordFormat
  /** PBKDF2 only. */
  readonly iterations: number
}

/** Rejects with quotaExceeded, or with invalid if the stored hash is malformed. */
export async function matchesStored(hashing: Hashing, password: Buffer, stored: StoredHash, form: HashForm): Promise<boolean> {
  const { hash, salt } = stored
  const digestOf = (content: Buffer): boolean => hashing.isEqual(hashing.hash('sha256', content), bytesOf(hash))
  switch (form.format) {
    case 'described':
      return verifyPassword(hashing, password, usable(parseStoredPassword(hash)))
    case 'sha256':
      return digestOf(password)
    case 'salt-sha256':
      return digestOf(Buffer.concat([Buffer.from(salt), password]))
    case 'sha256-salt':
      return digestOf(Buffer.concat([password, Buffer.from(salt)]))
    case 'pbkdf2-sha256':
    case 'pbkdf2-sha512': {
      const digest = form.format === 'pbkdf2-sha256' ? 'sha256' : 'sha512'
      return verifyPassword(hashing, password, usable(pbkdf2Password(digest, form.iterations, Buffer.from(salt), bytesOf(hash))))
    }
    case 'plain': {
      // Digests have equal length, which a constant-time comparison needs.
      const plain = (bytes: Buffer): Buffer => hashing.hash('sha256', preparedPassword(bytes))
      return hashing.isEqual(plain(password), plain(Buffer.from(hash)))
    }
  }
}

function usable(stored: StoredPassword | undefined): StoredPassword {
  if (stored !== undefined) return stored
  throw new PlatformError(
    ERROR_CODES.invalid,
    'the stored hash has an unknown format or costs too much to check; see password_format, also for plain passwords',
  )
}

/** Decodes hexadecimal or base64. */
const bytesOf = (text: string): Buffer => Buffer.from(text, /^([0-9a-f]{2}){16,64}$/i.test(text) ? 'hex' : 'base64')

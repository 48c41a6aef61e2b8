// SPDX-License-Identifier: Apache-2.0
// Parses and verifies password hashes from other systems, so that migrated users keep their passwords.
//
//   foreign   := bcrypt | argon2 | mosquitto | plugin | django | rabbitmq | salted
//   mosquitto := '$7$' iterations '$' salt '$' key | '$6$' salt '$' digest          salt, key, digest: base64; both of SHA-512
//   plugin    := 'PBKDF2$' digest '$' iterations '$' salt '$' key                   as mosquitto-go-auth writes it
//   django    := 'pbkdf2_sha256$' iterations '$' salt '$' key                       the salt is used as text
//   rabbitmq  := 'rabbitmq_sha' ('256' | '512') '$' hash                            hash: base64 of a 4-byte salt and the digest
//   salted    := ('md5' | 'sha1' | 'sha256' | 'sha512') '$' ('prefix' | 'suffix') '$' salt '$' digest    base64; for EMQX's users
import type { ForeignHash, HashDigest, Hashing, LegacyDigest } from './port/hashing.ts'

export type ForeignPassword =
  | { readonly kind: ForeignHash; readonly hash: string }
  /** `key` may be shorter than the digest. */
  | { readonly kind: 'pbkdf2'; readonly digest: HashDigest; readonly iterations: number; readonly salt: Buffer; readonly key: Buffer }
  | SaltedPassword

/** One round of a digest over the password, with the salt before or after it. */
export interface SaltedPassword {
  readonly kind: 'salted'
  readonly digest: HashDigest | LegacyDigest
  readonly saltPosition: 'prefix' | 'suffix'
  readonly salt: Buffer
  readonly key: Buffer
}

export const DIGEST_BY_LENGTH: ReadonlyMap<number, SaltedPassword['digest']> = new Map([
  [16, 'md5'],
  [20, 'sha1'],
  [32, 'sha256'],
  [64, 'sha512'],
])

/** Cost limits, so that a stored hash cannot stall logins. */
const BCRYPT_COST_MAX = 16
const ARGON2_KIB_MAX = 262_144
const ARGON2_PASSES_MAX = 32
const ITERATIONS_MAX = 10_000_000
const KEY_BYTES_MIN = 16

const BCRYPT = /^\$2[abxy]\$(\d\d)\$[./A-Za-z0-9]{53}$/
const ARGON2 = /^\$argon2(?:id|i|d)\$v=19\$m=(\d{1,7}),t=(\d{1,3}),p=\d{1,2}\$[A-Za-z0-9+/]+\$[A-Za-z0-9+/]+$/
const MOSQUITTO = /^\$7\$(\d{1,8})\$([^$]+)\$([^$]+)$/
/** The padding distinguishes this from crypt(3) SHA-512 hashes, which share the prefix. */
const MOSQUITTO_1 = /^\$6\$([^$]+)\$([A-Za-z0-9+/]{86})==\s*$/
const PLUGIN = /^PBKDF2\$sha(256|512)\$(\d{1,8})\$([^$]+)\$([^$]+)$/
const DJANGO = /^pbkdf2_sha256\$(\d{1,8})\$([^$]+)\$([^$]+)$/
const RABBITMQ = /^rabbitmq_sha(?:256\$([A-Za-z0-9+/]{48})|512\$([A-Za-z0-9+/]{91}=))$/
const RABBITMQ_SALT_BYTES = 4
const SALTED = /^(\w+)\$(prefix|suffix)\$([A-Za-z0-9+/=]*)\$([A-Za-z0-9+/=]+)$/

/** Undefined if the format is unknown or too costly to verify. */
export function parseForeignPassword(hash: string): ForeignPassword | undefined {
  const bcrypt = BCRYPT.exec(hash)
  if (bcrypt !== null) return Number(bcrypt[1]) <= BCRYPT_COST_MAX ? { kind: 'bcrypt', hash } : undefined
  const argon2 = ARGON2.exec(hash)
  if (argon2 !== null)
    return Number(argon2[1]) <= ARGON2_KIB_MAX && Number(argon2[2]) <= ARGON2_PASSES_MAX ? { kind: 'argon2', hash } : undefined
  const mosquitto = MOSQUITTO.exec(hash)
  if (mosquitto !== null) return pbkdf2Password('sha512', Number(mosquitto[1]), fromBase64(mosquitto[2]), fromBase64(mosquitto[3]))
  const salted = MOSQUITTO_1.exec(hash)
  if (salted !== null)
    return { kind: 'salted', digest: 'sha512', saltPosition: 'suffix', salt: fromBase64(salted[1]), key: fromBase64(salted[2]) }
  const plugin = PLUGIN.exec(hash)
  if (plugin !== null)
    return pbkdf2Password(plugin[1] === '256' ? 'sha256' : 'sha512', Number(plugin[2]), fromBase64(plugin[3]), fromBase64(plugin[4]))
  const django = DJANGO.exec(hash)
  return django === null
    ? (parseRabbitmq(hash) ?? parseSalted(hash))
    : pbkdf2Password('sha256', Number(django[1]), Buffer.from(django[2] ?? ''), fromBase64(django[3]))
}

function parseRabbitmq(hash: string): ForeignPassword | undefined {
  const match = RABBITMQ.exec(hash)
  if (match === null) return undefined
  const bytes = fromBase64(match[1] ?? match[2])
  const digest = match[1] === undefined ? 'sha512' : 'sha256'
  return {
    kind: 'salted',
    digest,
    saltPosition: 'prefix',
    salt: bytes.subarray(0, RABBITMQ_SALT_BYTES),
    key: bytes.subarray(RABBITMQ_SALT_BYTES),
  }
}

function parseSalted(hash: string): SaltedPassword | undefined {
  const [, name, position, salt, encoded] = SALTED.exec(hash) ?? []
  const key = fromBase64(encoded)
  const digest = DIGEST_BY_LENGTH.get(key.length)
  if (digest === undefined || digest !== name) return undefined
  return { kind: 'salted', digest, saltPosition: position === 'prefix' ? 'prefix' : 'suffix', salt: fromBase64(salt), key }
}

export const formatSalted = ({ digest, saltPosition, salt, key }: Omit<SaltedPassword, 'kind'>): string =>
  [digest, saltPosition, salt.toString('base64'), key.toString('base64')].join('$')

/** Undefined if the key is too short or the iteration count is out of range. */
export const pbkdf2Password = (digest: HashDigest, iterations: number, salt: Buffer, key: Buffer): ForeignPassword | undefined =>
  key.length < KEY_BYTES_MIN || iterations < 1 || iterations > ITERATIONS_MAX
    ? undefined
    : { kind: 'pbkdf2', digest, iterations, salt, key }

/** Rejects with quotaExceeded. */
export async function verifyForeignPassword(hashing: Hashing, password: Buffer, stored: ForeignPassword): Promise<boolean> {
  switch (stored.kind) {
    case 'bcrypt':
    case 'argon2':
      return await hashing.matches(stored.kind, password, stored.hash)
    case 'pbkdf2': {
      const derived = await hashing.pbkdf2(password, stored.salt, stored.iterations, stored.digest)
      return hashing.isEqual(derived.subarray(0, stored.key.length), stored.key)
    }
    case 'salted': {
      const parts = stored.saltPosition === 'prefix' ? [stored.salt, password] : [password, stored.salt]
      return hashing.isEqual(hashing.hash(stored.digest, Buffer.concat(parts)), stored.key)
    }
  }
}

const fromBase64 = (text = ''): Buffer => Buffer.from(text, 'base64')

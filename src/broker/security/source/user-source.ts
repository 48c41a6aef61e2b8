// SPDX-License-Identifier: Apache-2.0
// Somebody outside the cluster who knows users, and what he says that they may do.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJson } from '#base/text/json'
import { isValidFilter } from '#base/topic-filter'
import { AccessRule } from '../access-rule.ts'
import type { Credentials, Verdict } from '../authenticator.ts'

export interface UserSource {
  /** Rejects when it cannot tell. */
  check(credentials: Credentials): Promise<Verdict>
  close(): void
}

/** What a source says of a user beside the password. */
export interface SourceRights {
  readonly superuser: boolean
  readonly rules: readonly AccessRule[]
}

/** Of one user and action. */
const FILTERS_MAX = 256

const TRUE: readonly unknown[] = [true, 1, '1', 'true', 't', 'yes']
const FALSE: readonly unknown[] = [false, 0, '0', 'false', 'f', 'no', '', null, undefined]

/** `given`: 'superuser', 'publish' and 'subscribe', as a database, a web service or a token has them. Throws invalid when they make no sense. */
export function readRights(given: Readonly<Record<string, unknown>>): SourceRights {
  const superuser = textOf(given['superuser'] ?? given['is_superuser'])
  if (!TRUE.includes(superuser) && !FALSE.includes(superuser)) throw senseless('superuser')
  return {
    superuser: TRUE.includes(superuser),
    rules: [...rulesFor('publish', given['publish']), ...rulesFor('subscribe', given['subscribe'])],
  }
}

/** Binary columns hold text, or a single bit. */
export const textOf = (value: unknown): unknown =>
  !Buffer.isBuffer(value) ? value : value.length === 1 && (value[0] ?? 0) <= 1 ? value[0] : value.toString('utf8')

/** What is not among the filters is denied; without any list, other rules decide. */
function rulesFor(action: 'publish' | 'subscribe', given: unknown): readonly AccessRule[] {
  if (given === undefined || given === null) return []
  const topics = listOf(textOf(given))
  const isFilter = (topic: unknown): topic is string => typeof topic === 'string' && isValidFilter(topic)
  if (topics === undefined || topics.length > FILTERS_MAX || !topics.every(isFilter)) throw senseless(action)
  const denied = new AccessRule({ permission: 'deny', action })
  return topics.length === 0 ? [denied] : [new AccessRule({ permission: 'allow', action, topics }), denied]
}

function listOf(given: unknown): readonly unknown[] | undefined {
  if (Array.isArray(given)) return given
  if (typeof given !== 'string') return undefined
  const text = given.trim()
  if (!text.startsWith('[')) return text === '' ? [] : text.split(',').map((part) => part.trim())
  const list = parseJson(text)
  return Array.isArray(list) ? list : undefined
}

const senseless = (what: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `what the source says about "${what}" of the user makes no sense`)

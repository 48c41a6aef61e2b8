// SPDX-License-Identifier: Apache-2.0
// The interface of external authentication sources, and the parser for the permissions that they return.
import { nearest } from '#base/config/text/nearest'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject, parseJson } from '#base/text/json'
import { isValidFilter } from '#base/topic-filter'
import { AccessRule } from '../access-rule.ts'
import type { Credentials, Verdict } from '../authenticator.ts'

export interface UserSource {
  /** Rejects if the source fails. */
  check(credentials: Credentials): Promise<Verdict>
  close(): void
}

export interface SourcePermissions {
  readonly superuser: boolean
  readonly rules: readonly AccessRule[]
}

/** Per user and action. */
const FILTERS_MAX = 256

const NESTING_MAX = 8

const ACTIONS: readonly string[] = ['publish', 'subscribe']
const KNOWN_KEYS: readonly string[] = [...ACTIONS, 'superuser', 'is_superuser']
export const KEYS_EXPECTED = 'expected "publish", "subscribe" or "superuser"'
/** What other brokers and people call permissions, in lower case without separators. */
const PERMISSION_NAME =
  /^(mqtt|can|allow(ed)?|den(y|ied))?(publ?|publish|subs?|subscribe|subscriptions|read|write|all)?(acls?|topics?|filters?|rules|rights|permissions?|allow|deny)?$/
const UNAMBIGUOUS_NAME = /^(pub|publish|subscribe|(pub|sub|publish|subscribe)(acl|topics))$/

const TRUE: readonly unknown[] = [true, 1, '1', 'true', 't', 'yes']
const FALSE: readonly unknown[] = [false, 0, '0', 'false', 'f', 'no', '', null, undefined]

/**
 * Parses 'superuser', 'publish' and 'subscribe' from a database row, HTTP response or token. Throws invalid for malformed values. If the
 * source `authorizes`, a list that is omitted or null grants nothing. An answer with neither key only authenticates, and leaves the
 * permissions to the ACL.
 */
export function parsePermissions(
  given: Readonly<Record<string, unknown>>,
  authorizes = ACTIONS.some((action) => given[action] !== undefined),
): SourcePermissions {
  const misnamed = misnamedPermission(given)
  if (misnamed !== undefined)
    throw new PlatformError(ERROR_CODES.invalid, `the source gives permissions under the unknown key "${misnamed}": ${KEYS_EXPECTED}`)
  const superuser = textOf(given['superuser'] ?? given['is_superuser'])
  if (!TRUE.includes(superuser) && !FALSE.includes(superuser)) throw invalidValue('superuser')
  return {
    superuser: TRUE.includes(superuser),
    rules: authorizes ? [...rulesFor('publish', given['publish']), ...rulesFor('subscribe', given['subscribe'])] : [],
  }
}

/**
 * The key under which an answer has permissions that would be ignored, leaving its user unrestricted. Answers and rows also hold unrelated data,
 * so both the name and the value must look like permissions.
 */
function misnamedPermission(given: Readonly<Record<string, unknown>>): string | undefined {
  return unknownKeys(given).find((key) => {
    const name = key.toLowerCase().replace(/[_-]/g, '')
    // A source may serve other brokers too, each under its own keys.
    if (restrictsAllActions(given) && !/den(y|ied)/.test(name)) return false
    if (findPermissions(given[key]) !== undefined && /[/#]/.test(JSON.stringify(given[key]))) return true
    if (!PERMISSION_NAME.test(name) && nearest(name, ACTIONS) === undefined) return false
    const value = textOf(given[key]) ?? undefined
    if (value === undefined) return false
    if (UNAMBIGUOUS_NAME.test(name) || (['sub', 'acl'].includes(name) && Array.isArray(value))) return true
    return /[/#]/.test(typeof value === 'object' ? JSON.stringify(value) : String(value))
  })
}

/** The same for the permissions claim of a token, which has no other purpose: only a scalar beside known keys passes as a remark. */
export function unknownClaimKey(claim: Readonly<Record<string, unknown>>): string | undefined {
  const hasKnownKey = KNOWN_KEYS.some((key) => key in claim)
  const suspects = restrictsAllActions(claim) ? [] : unknownKeys(claim)
  return (
    misnamedPermission(claim) ?? suspects.find((key) => !hasKnownKey || typeof claim[key] === 'object' || /[/#]/.test(String(claim[key])))
  )
}

/** The dotted path of the first 'publish' or 'subscribe' list within `value`. */
export function findPermissions(value: unknown, depth = 0): string | undefined {
  if (!isJsonObject(value) || Buffer.isBuffer(value) || depth > NESTING_MAX) return undefined
  for (const [key, member] of Object.entries(value)) {
    if (ACTIONS.includes(key) && Array.isArray(member)) return key
    const path = findPermissions(member, depth + 1)
    if (path !== undefined) return `${key}.${path}`
  }
  return undefined
}

const unknownKeys = (given: object): readonly string[] => Object.keys(given).filter((key) => !KNOWN_KEYS.includes(key))

const restrictsAllActions = (given: Readonly<Record<string, unknown>>): boolean =>
  ACTIONS.every((action) => given[action] !== undefined && given[action] !== null)

/** Binary columns hold text, or a single bit. */
export const textOf = (value: unknown): unknown =>
  !Buffer.isBuffer(value) ? value : value.length === 1 && (value[0] ?? 0) <= 1 ? value[0] : value.toString('utf8')

/** Allows the listed filters and denies the rest. */
function rulesFor(action: 'publish' | 'subscribe', given: unknown): readonly AccessRule[] {
  const topics = listOf(textOf(given) ?? [])
  const isFilter = (topic: unknown): topic is string => typeof topic === 'string' && isValidFilter(topic)
  if (topics === undefined || topics.length > FILTERS_MAX || !topics.every(isFilter)) throw invalidValue(action)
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

const invalidValue = (what: string): PlatformError =>
  new PlatformError(ERROR_CODES.invalid, `what the source says about "${what}" of the user makes no sense`)

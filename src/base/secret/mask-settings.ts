// SPDX-License-Identifier: Apache-2.0
// Makes a request's settings safe to keep. It fails closed: a string is kept only under a name that is known to be public, so a new or
// misspelled field is masked until someone lists it.
import { isOverridable } from '../config/runtime-keys.ts'
import { isUrl, MASK, maskSecret, maskUrl } from './mask.ts'

/** Names are compared in lower case, without punctuation and without AMQP's prefix 'x-'. */
const PUBLIC_NAMES: ReadonlySet<string> = new Set(
  `action address after alternateexchange applyto archive by byterate cleanuppolicy clientid clientids compatibility compatibilitylevel
  compressiontype configure connectorhosts consumetimeout createdat database deadletterexchange deadletterroutingkey decode
  defaultqueuetype deliverybyterate description destination destinationtype entity exchange expiresat file filter format from group
  groupid host id ip kind level listener mechanism messagetimestamptype method mode model name onfull operation origin overflow path
  pattern patterntype permission principal protocol queue queuetype read reason resourcetype retrydelay retrydelaymax role routingkey
  schematype source start state storage storedbytes subject table tags tenant to topic topics tovhost type until url user username users
  vhost write`.split(/\s+/),
)

/** Nothing below such a name is kept, except flags and references to secrets. */
const SECRET_NAME = /passw|passphrase|secret|token|credential|authorization|salt|hash|headers|payload|(?:api|access|client|private)key/
/** Amounts and flags, as configuration files and Kafka write them: '604800000', '10GiB', 'true'. */
const QUANTITY = /^(?:true|false|-?\d{1,19}(?:\.\d+)? ?(?:ms|[smhd]|[KMGT]i?B|B)?)$/

const TEXT_LENGTH_MAX = 512
const DEPTH_MAX = 8
/** Bounds the result, in characters, and with it the work. */
const SIZE_MAX = 8 * 1024
const OMITTED = '(omitted)'

type Visibility = 'public' | 'unlisted' | 'secret'

/** Returns plain JSON without secrets. The rest of a large value is replaced by '(omitted)'. `publicFields` are top-level names. */
export function maskSettings(settings: unknown, publicFields: readonly string[] = []): unknown {
  let room = SIZE_MAX
  const mask = (value: unknown, visibility: Visibility, depth: number): unknown => {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) {
      const masked = maskScalar(value, visibility)
      room -= String(masked).length + 3
      return masked
    }
    if (depth === DEPTH_MAX) return OMITTED
    const members: [string, unknown][] = []
    const isList = Array.isArray(value)
    for (const name in value) {
      if (room <= 0) {
        members.push([MASK, OMITTED])
        break
      }
      const shown = name.slice(0, TEXT_LENGTH_MAX)
      room -= isList ? 2 : shown.length + 4
      const inner =
        isList || visibility === 'secret' ? visibility : depth === 0 && publicFields.includes(name) ? 'public' : visibilityOf(shown)
      members.push([shown, mask(Reflect.get(value, name), inner, depth + 1)])
    }
    return isList ? members.map(([, member]) => member) : Object.fromEntries(members)
  }
  return mask(settings, 'unlisted', 0)
}

function visibilityOf(name: string): Visibility {
  // Keys that hold secrets cannot be overridden at run time.
  if (isOverridable(name)) return 'public'
  const plain = name.toLowerCase().replace(/^x-|[^a-z]/g, '')
  if (SECRET_NAME.test(plain)) return 'secret'
  return PUBLIC_NAMES.has(plain) ? 'public' : 'unlisted'
}

function maskScalar(value: unknown, visibility: Visibility): unknown {
  if (value === undefined || value === null || typeof value === 'boolean') return value
  if (typeof value === 'number') return visibility === 'secret' ? MASK : value
  if (typeof value === 'bigint') return visibility === 'secret' ? MASK : String(value)
  if (typeof value !== 'string' || value.length > SIZE_MAX) return MASK
  if (visibility === 'unlisted' && QUANTITY.test(value)) return value
  const masked = visibility === 'public' ? maskPublic(value) : maskSecret(value)
  return masked.length > TEXT_LENGTH_MAX ? masked.slice(0, TEXT_LENGTH_MAX) + MASK : masked
}

/** A URL that is quoted or lacks its scheme; a table as TOML or JSON; a labelled secret. */
const MAY_EMBED_SECRET = /:\/\/|:[^\s/:]*@|\?\w+=|=\s*["']|"\s*:|(?:passw[a-z]{0,3}|secret|token)\s*[=:]/i

const maskPublic = (text: string): string => (isUrl(text) ? maskUrl(text) : MAY_EMBED_SECRET.test(text) ? MASK : text)

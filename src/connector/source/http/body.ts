// SPDX-License-Identifier: Apache-2.0
// Turns a request body into payloads, which keep their bytes. The body decides before the content type does: many tools send JSON and call it a form.

import type { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { outlineJson } from '#base/text/json-outline'
import { formFields, formJson } from './form.ts'

export interface Part {
  readonly payload: Buffer
  /** Undefined when the request has no Content-Type. */
  readonly contentType: string | undefined
  readonly isText: boolean
}

const LIMITS = { membersMax: 10_000, depthMax: 1_000 } as const
const JSON_TYPE = 'application/json'
const FORM_TYPE = 'application/x-www-form-urlencoded'

/** `isSplit`: the members of an array are messages of their own. Rejects with invalid or tooLarge. */
export async function partsOf(body: Buffer, contentType: string | undefined, isSplit: boolean, share: LoopShare): Promise<readonly Part[]> {
  const type = contentType?.split(';', 1)[0]?.trim().toLowerCase()
  if (isForm(type, body)) return await formParts(body, isSplit, share)
  if (type === undefined || type === FORM_TYPE || type.startsWith('text/') || type.endsWith('json')) {
    const json = await jsonParts(body, isSplit, share)
    if ('parts' in json) return json.parts
    if (type === JSON_TYPE) throw new PlatformError(ERROR_CODES.invalid, json.reason)
  }
  const isText = type === FORM_TYPE || type?.startsWith('text/') === true
  return [{ payload: body, contentType: type === FORM_TYPE ? 'text/plain' : contentType?.trim(), isText }]
}

const jsonPart = (payload: Buffer): Part => ({ payload, contentType: JSON_TYPE, isText: true })

/** `reason`: why the bytes are not JSON. */
async function jsonParts(body: Buffer, isSplit: boolean, share: LoopShare): Promise<{ parts: readonly Part[] } | { reason: string }> {
  const outline = await outlineJson(body, LIMITS, share)
  if (outline.kind === 'tooDeep') throw new PlatformError(ERROR_CODES.invalid, outline.reason)
  if (outline.kind !== 'valid') return outline
  if (!outline.isArray || !isSplit) return { parts: [jsonPart(body)] }
  if (outline.memberCount > LIMITS.membersMax)
    throw new PlatformError(ERROR_CODES.tooLarge, `an array has at most ${LIMITS.membersMax} messages`)
  return { parts: outline.members.map(({ start, end }) => jsonPart(body.subarray(start, end))) }
}

/** `curl -d` calls everything a form. */
function isForm(type: string | undefined, body: Buffer): boolean {
  return type === FORM_TYPE && /^[\w.%+[\]-]+=/.test(body.toString('latin1', 0, 1000))
}

/** GitHub puts its JSON into the one field `payload`. */
async function formParts(body: Buffer, isSplit: boolean, share: LoopShare): Promise<readonly Part[]> {
  const fields = await formFields(body, share)
  const [first] = fields
  if (fields.length === 1 && first?.name === 'payload') {
    const json = await jsonParts(Buffer.from(first.value), isSplit, share)
    if ('parts' in json) return json.parts
  }
  return [jsonPart(formJson(fields))]
}

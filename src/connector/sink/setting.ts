// SPDX-License-Identifier: Apache-2.0
// Kinds of settings that several sinks have, for their schemas.
import { z } from 'zod'
import { parseDuration } from '#base/config/text/duration'
import { isLinkLocal } from '#base/ip-network'
import { parseTemplate, type Template } from './template.ts'

/** '10s'; sinks get milliseconds. */
export const DURATION = z.string().transform((text, check): number => {
  const ms = parseDuration(text)
  if (ms === undefined || ms === 0) check.addIssue('expected a duration, as "10s"')
  return ms ?? z.NEVER
})

/** An address of HTTP, whose path and query may have places. Values never choose the host. */
export const HTTP_URL = z.string().transform((text, check): Template => {
  const refuse = (message: string): Template => {
    check.addIssue(message)
    return z.NEVER
  }
  let template: Template
  try {
    template = parseTemplate(text)
  } catch (error) {
    return refuse((error as Error).message)
  }
  const { texts, places } = template
  const host = hostIn(texts.join('x'))
  if (host === undefined) return refuse('expected an address that begins with http:// or https://')
  if (places.length > 0 && !/^https?:\/\/[^/?#]+[/?#]/.test(texts[0] as string))
    return refuse('values of messages can stand behind the host only')
  return isLinkLocal(host) ? refuse(`${host} is an address that only this machine and its neighbours know`) : template
})

function hostIn(text: string): string | undefined {
  if (!/^https?:\/\//.test(text) || !URL.canParse(text)) return undefined
  return new URL(text).hostname
}

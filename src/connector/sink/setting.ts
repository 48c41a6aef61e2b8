// SPDX-License-Identifier: Apache-2.0
// Setting schemas shared by several sinks.
import * as z from 'zod'
import { parseDuration } from '#base/config/text/duration'
import { isLinkLocal } from '#base/ip-network'
import { parseTemplate, type Template } from './template.ts'

/** '10s'; sinks get milliseconds. */
export const DURATION = z.string().transform((text, check): number => {
  const ms = parseDuration(text)
  if (ms === undefined || ms === 0) check.addIssue('expected a duration, as "10s"')
  return ms ?? z.NEVER
})

/** An HTTP URL with placeholders in its path or query only, so that a message never chooses the host. */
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
    return refuse('placeholders are allowed only after the host')
  return isLinkLocal(host) ? refuse(`${host} is a link-local address`) : template
})

function hostIn(text: string): string | undefined {
  if (!/^https?:\/\//.test(text) || !URL.canParse(text)) return undefined
  return new URL(text).hostname
}

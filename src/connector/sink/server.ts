// SPDX-License-Identifier: Apache-2.0
// Server URL and CA settings, and connection error classification, shared by sinks.

import * as z from 'zod'
import { withTimeout } from '#base/async/deadline'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isLinkLocal, parseIpAddress } from '#base/ip-network'
import type { Clock } from '#base/port/clock'
import { ANY_SERVER_NAME, withServerNameAdvice } from '#base/server-name'
import { hostUrls } from '#base/text/host-urls'
import type { WriteOutcome } from './sink.ts'

/** An address such as 'redis://USER:PASSWORD@HOST:PORT/0', in one of the `schemes`. It may name several hosts, with commas between them. */
export const serverUrl = (schemes: readonly string[], example: string): z.ZodType<string, string> =>
  z
    .string()
    .superRefine((text, check) => {
      const [, scheme = '', hosts = ''] = /^([a-z+]+):\/\/(?:[^/?#]*@)?([^/?#@]+)/.exec(text) ?? []
      if (!schemes.includes(scheme)) check.addIssue(`expected an address such as ${example}`)
      const local = hosts.split(',').find((host) => isLinkLocal(host.replace(/:\d+$/, '')))
      if (local !== undefined) check.addIssue(`${local} is a link-local address`)
    })
    .meta({ examples: [example] })

/** For a URL that lists one or more hosts. The message does not quote it, since it may hold a password. */
export const hostListDefects = (url: string): string[] =>
  hostUrls(url).every((each) => URL.canParse(each))
    ? []
    : ['url: expected HOST or HOST:PORT, with commas between several; in a password write / ? # as %2F %3F %23']

export const CA_CERTIFICATE = z
  .string()
  .includes('-----BEGIN CERTIFICATE-----')
  .meta({ 'x-multiline': true })
  .optional()
  .describe('CA certificate for verifying the server, in PEM: "${file:ca.pem}". Without it, those that Node.js trusts.')

export const SERVER_NAME = z
  .string()
  .regex(/^(\*|[\w.-]{1,253})$/, 'expected a host name without a port, or "*"')
  .refine((name) => parseIpAddress(name) === undefined, 'expected a host name: TLS cannot ask for an address')
  .optional()
  .describe('Name to request (SNI) and verify instead of the host. "*" accepts every certificate that `ca` has signed.')

/** Other URLs either use TLS, or leave it to the settings, where `server_name` turns it on as `ca` does. */
const PLAINTEXT_URL = /^(http|ws|mqtt|amqp|redis):/

export function serverNameDefects({ server_name: name, ca, url, fallback_urls: others }: Readonly<Record<string, unknown>>): string[] {
  if (name === undefined) return []
  const [scheme] = [url, others].flat().flatMap((text) => PLAINTEXT_URL.exec(String(text))?.[1] ?? [])
  return [
    ...(scheme === undefined ? [] : [`server_name: needs a URL that begins with ${scheme}s://`]),
    ...(name === ANY_SERVER_NAME && ca === undefined
      ? ['server_name: "*" needs ca, since anyone can get a certificate from a public CA']
      : []),
  ]
}

/**
 * Only a missing package and an untrusted certificate are permanent errors. Clients use different codes for the latter, but keep
 * OpenSSL's message.
 */
export function connectionOutcome(error: unknown): Extract<WriteOutcome, { readonly kind: 'blocked' | 'retry' }> {
  const reason = messageOf(error) || String((error as NodeJS.ErrnoException).code ?? error)
  const isSetUp = isPlatformError(error, ERROR_CODES.platformUnsupported) || /certificate/i.test(reason)
  return { kind: isSetUp ? 'blocked' : 'retry', reason: withServerNameAdvice(reason) }
}

/** Rejects when `response` has not settled in time. The caller must then close the connection. */
export function answerWithin<T>(clock: Clock, timeoutMs: number, response: Promise<T>): Promise<T> {
  return withTimeout(clock, timeoutMs, response, () => new Error(`no answer within ${timeoutMs} ms`))
}

const PEM = z.string().includes('-----BEGIN').meta({ 'x-multiline': true })

/** The settings for mutual TLS. */
export const CLIENT_CERTIFICATE = {
  client_cert: PEM.optional().describe('Client certificate for the remote broker, in PEM: "${file:client.pem}".'),
  client_key: PEM.optional().describe('Private key of the client certificate, in PEM: "${file:client.key}".'),
}

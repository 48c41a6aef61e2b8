// SPDX-License-Identifier: Apache-2.0
// Verifies GitHub, GitLab and Stripe webhooks against a shared secret.
import type { Hashing } from '#base/port/hashing'
import type { IngestRequest } from '#contract/http/ingest'

/** Tolerance of a signature's timestamp, which limits replay attacks. */
const AGE_SECONDS_MAX = 300
const GITHUB = 'x-hub-signature-256'
const GITLAB = 'x-gitlab-token'
const STRIPE = 'stripe-signature'

export const isSigned = ({ header }: IngestRequest): boolean => [GITHUB, GITLAB, STRIPE].some((name) => header(name) !== undefined)

export function hasValidSignature(
  { header }: IngestRequest,
  body: Buffer,
  secret: string,
  hashing: Pick<Hashing, 'hmac' | 'isEqual'>,
  nowSeconds: number,
): boolean {
  const isSame = (given: string, expected: string): boolean => hashing.isEqual(hashOf(given), hashOf(expected))
  const hashOf = (text: string): Buffer => hashing.hmac('sha256', Buffer.from(secret), text)
  const sign = (content: Buffer): string => hashing.hmac('sha256', Buffer.from(secret), content).toString('hex')
  const [github, gitlab, stripe] = [header(GITHUB), header(GITLAB), header(STRIPE)]
  if (github !== undefined) return isSame(github, `sha256=${sign(body)}`)
  if (gitlab !== undefined) return isSame(gitlab, secret)
  const parts = (stripe ?? '').split(',').map((part) => part.trim().split('='))
  const time = parts.find(([name]) => name === 't')?.[1] ?? ''
  if (!(Math.abs(nowSeconds - Number(time)) <= AGE_SECONDS_MAX)) return false
  const expected = sign(Buffer.concat([Buffer.from(`${time}.`), body]))
  return parts.some(([name, value = '']) => name === 'v1' && isSame(value, expected))
}

// SPDX-License-Identifier: Apache-2.0
// Requests a JSON object from a web service. Any other response is an error.
import { PlatformError } from '../error.ts'
import { ERROR_CODES } from '../error-code.ts'
import type { HttpRequest } from '../port/http.ts'
import type { ServiceClient } from '../port/source-client.ts'
import { parseJsonObject } from '../text/json.ts'

export const TOO_MANY_REQUESTS = 429

/**
 * Rejects with unreachable when there is no answer, and with invalid, whose detail has the `status`, when the answer is not 200 with an object.
 * Messages name the server only, since the rest of the URL may hold a secret.
 */
export async function requestJson(http: ServiceClient, request: HttpRequest): Promise<Readonly<Record<string, unknown>>> {
  const { origin } = new URL(request.url)
  // Web application firewalls reject requests without a User-Agent.
  const outcome = await http.send({ ...request, headers: { 'user-agent': 'robustmq', ...request.headers } })
  if (outcome.kind === 'failed') throw new PlatformError(ERROR_CODES.unreachable, `no answer from ${origin}: ${outcome.reason}`)
  const { status, body } = outcome
  const answer = status === 200 ? parseJsonObject(body.replace(/^\ufeff/, '')) : undefined
  if (answer !== undefined) return answer
  throw new PlatformError(ERROR_CODES.invalid, `${origin} answered ${status}: ${explain(status)}`, { detail: { status } })
}

function explain(status: number): string {
  if (status === TOO_MANY_REQUESTS) return 'it is throttling this node'
  if (status >= 300 && status < 400) return 'redirects are not followed, so configure the final URL'
  return status === 200 ? 'the body is not a JSON object, or is too long' : 'expected 200 with a JSON object'
}

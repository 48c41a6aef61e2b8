// SPDX-License-Identifier: Apache-2.0
// What a web service answers: an object in JSON, or nothing that counts.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { HttpRequest } from '#base/port/http'
import type { ServiceClient } from '#base/port/source-client'
import { parseJsonObject } from '#base/text/json'

/** Rejects with unreachable when there is no answer, and with invalid when it has another status than 200 or is no object. */
export async function askService(http: ServiceClient, request: HttpRequest): Promise<Readonly<Record<string, unknown>>> {
  const outcome = await http.send(request)
  if (outcome.kind === 'failed') throw new PlatformError(ERROR_CODES.unreachable, `no answer from ${request.url}: ${outcome.reason}`)
  const answer = outcome.status === 200 ? parseJsonObject(outcome.body) : undefined
  if (answer !== undefined) return answer
  throw new PlatformError(
    ERROR_CODES.invalid,
    `${request.url} answered ${outcome.status} without an object in JSON, or with too long a one`,
  )
}

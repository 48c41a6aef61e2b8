// SPDX-License-Identifier: Apache-2.0
// Requests by HTTP: of a node to servers that its configuration names, such as a webhook, and of `robustmq ctl` to the admin API.

export interface HttpRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Buffer | undefined
  /** Until the whole answer is there. */
  readonly timeoutMs: number
}

export interface AdminRequest extends Pick<HttpRequest, 'method' | 'url' | 'headers'> {
  readonly body: string | undefined
  /** A server certificate in PEM that is accepted whatever its issuer and names. */
  readonly pinnedCertificate?: Buffer | undefined
  /** Gets an answer that is a stream of events, as it comes; its `body` is empty then. */
  readonly onEvents?: ((text: string) => void) | undefined
}

export interface HttpAnswer {
  readonly kind: 'answered'
  readonly status: number
  readonly contentType: string
  /** By name in lower case. */
  readonly headers?: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: string
}

export type HttpOutcome =
  | HttpAnswer
  /** `reason` is the code of the system or of the parser: ECONNREFUSED, ETIMEDOUT, HPE_INVALID_CONSTANT. */
  | { readonly kind: 'failed'; readonly reason: string }

export interface HttpClient {
  /** Never rejects. Redirects are not followed. Of a long answer only the first 64 KiB are read. */
  send(request: HttpRequest): Promise<HttpOutcome>
}

// SPDX-License-Identifier: Apache-2.0
// Outbound HTTP: from a node to configured services such as webhooks, and from `robustmq ctl` to the admin API.

export interface HttpRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Buffer | undefined
  /** Covers the whole response. */
  readonly timeoutMs: number
}

export interface AdminRequest extends Pick<HttpRequest, 'method' | 'url' | 'headers'> {
  readonly body: string | Buffer | undefined
  /** How long the node may stay silent; one minute by default. */
  readonly idleTimeoutMs?: number
  /** A server certificate in PEM that is accepted whatever its issuer and names. */
  readonly pinnedCertificate?: Buffer | undefined
  /** Receives an event stream as it arrives; the response's `body` is then empty. */
  readonly onEvents?: ((text: string) => void) | undefined
}

export interface HttpResponse {
  readonly kind: 'answered'
  readonly status: number
  readonly contentType: string
  /** By name in lower case. */
  readonly headers?: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: string
}

export type HttpOutcome =
  | HttpResponse
  /** `reason` is the code of the system or of the parser: ECONNREFUSED, ETIMEDOUT, HPE_INVALID_CONSTANT. */
  | { readonly kind: 'failed'; readonly reason: string }

export interface HttpClient {
  /** Never rejects. Does not follow redirects. Reads at most 64 KiB of the response. */
  send(request: HttpRequest): Promise<HttpOutcome>
}

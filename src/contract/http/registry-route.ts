// SPDX-License-Identifier: Apache-2.0
// Routes of the Confluent-compatible schema registry under /registry. The server authenticates; the broker implements them.
import type { Method } from './route.ts'

/** 'register' covers routes that add or test a schema; 'administer' covers deletion and global settings. */
export type RegistryAction = 'read' | 'register' | 'administer'

export interface RegistryRequest {
  readonly params: Readonly<Record<string, string | undefined>>
  readonly query: Readonly<Record<string, string | undefined>>
  /** Parsed JSON; undefined when there is no body. */
  readonly body: unknown
  /** The caller may register only through the role 'registry', which must not weaken validation or compatibility. */
  readonly isRestricted: boolean
}

/** `errorCode` is Confluent's: an HTTP status, or one with two more digits. */
export interface RegistryRefusal {
  readonly kind: 'refused'
  readonly errorCode: number
  readonly message: string
}

export type RegistryResponse =
  | { readonly kind: 'json'; readonly value: unknown }
  | { readonly kind: 'text'; readonly text: string }
  | RegistryRefusal

export interface RegistryRoute {
  readonly method: Method
  /** '/subjects/:subject' */
  readonly path: string
  readonly action: RegistryAction
  /** Rejects with a PlatformError if the cluster is unavailable. */
  handle(request: RegistryRequest): Promise<RegistryResponse>
}

export const refusal = (errorCode: number, message: string): RegistryRefusal => ({ kind: 'refused', errorCode, message })

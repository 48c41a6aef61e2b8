// SPDX-License-Identifier: Apache-2.0
// Policies: settings for all the queues and exchanges of a virtual host whose names match a pattern.
import { APPLY_TO } from '#contract/resource/amqp-fields'
import type { FieldTable } from '../codec/field-table.ts'

export { APPLY_TO }
export type ApplyTo = (typeof APPLY_TO)[number]

/** One of each kind can apply to a queue. An operator policy caps what the other one and the arguments ask for. */
export type PolicyKind = 'policy' | 'operatorPolicy'

export const KIND_NAMES: Readonly<Record<PolicyKind, string>> = { policy: 'policy', operatorPolicy: 'operator policy' }

export interface PolicyDeclaration {
  readonly vhost: string
  readonly name: string
  readonly pattern: string
  readonly applyTo: ApplyTo
  readonly priority: number
  /** JSON, with RabbitMQ's keys such as 'max-length'. */
  readonly definition: Readonly<Record<string, unknown>>
  /** The policy's author may not publish to the topic of its dead-letter routing key. */
  readonly isDeadLetterKeyDenied?: boolean | undefined
}

/** A change replaces the object. */
export interface Policy extends PolicyDeclaration {
  readonly kind: PolicyKind
  /** The definition, with exact numbers. */
  readonly table: FieldTable
}

/** The policies that apply to a queue or an exchange. There is at least one. */
export interface AppliedPolicies {
  readonly policy: Policy | undefined
  readonly operatorPolicy: Policy | undefined
}

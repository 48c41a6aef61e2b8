// SPDX-License-Identifier: Apache-2.0
// What a change of settings does to stored data and to access. Routes report effects before and after a change.

export const EFFECT_KINDS = [
  /** Stored data is deleted now, or sooner than before. */
  'data-loss',
  'archiving-ends',
  'validation-ends',
  'fewer-copies',
  /** A reader loses messages that it has not consumed, although they stay stored. */
  'backlog-loss',
  'access-widens',
  /** Clients that work now will be refused. */
  'access-narrows',
  /** A setting is accepted, but another one decides. */
  'no-effect',
  /** Messages that arrived in order may overtake each other. */
  'order-changes',
  /** Nothing is lost or opened, but the result may be unexpected. */
  'notice',
] as const

export type EffectKind = (typeof EFFECT_KINDS)[number]

export interface Effect {
  readonly kind: EffectKind
  /** A sentence that stands alone: it names what is affected, and how. */
  readonly message: string
  /** About how much is affected. Never exact, and absent if unknown. */
  readonly estimate?: { readonly topics?: number; readonly messages?: number; readonly bytes?: number }
  /** Set for a side effect, which waits until an operator confirms it. Other effects act at once. */
  readonly isHeld?: boolean
}

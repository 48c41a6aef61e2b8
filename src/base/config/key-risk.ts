// SPDX-License-Identifier: Apache-2.0
// What a change of a configuration key can do to stored data and to access. Every key and list declares it, and previews follow from the
// declaration (D-3501).
import { isSame } from './same-value.ts'

/**
 * 'topics' and 'access' mark the inputs of the topic resolver and of the access check, whose answers a preview compares before and after
 * the change. A key that other code acts on describes its own hazard. Refusing new work is no risk, since the client learns of it.
 */
export type KeyRisk = 'none' | 'topics' | 'access' | Hazard

export interface Hazard {
  readonly kind: 'data-loss' | 'backlog-loss' | 'fewer-copies' | 'validation-ends' | 'access-widens' | 'notice'
  /** Completes "KEY changes from A to B, so …". */
  readonly consequence: string
  /** Called with two different values. */
  applies(before: unknown, after: unknown): boolean
}

export const when =
  <Value>(applies: (before: Value, after: Value) => boolean) =>
  (kind: Hazard['kind'], consequence: string): Hazard => ({ kind, consequence, applies })

const hasOthers = (list: readonly unknown[], known: readonly unknown[]): boolean =>
  list.some((member) => !known.some((other) => isSame(member, other)))

export const whenChanged = when(() => true)
export const whenLowered = when<number>((before, after) => after < before)
export const whenRaised = when<number>((before, after) => after > before)
/** For a limit that 0 turns off. */
export const whenLimitLowered = when<number>((before, after) => after !== 0 && (before === 0 || after < before))
/** For a list. A member that changes is both lost and gained. */
export const whenLosing = when<readonly unknown[]>((before, after) => hasOthers(before, after))
export const whenGaining = when<readonly unknown[]>((before, after) => hasOthers(after, before))

export const whenSetTo = (value: unknown, kind: Hazard['kind'], consequence: string): Hazard =>
  when((_, after) => after === value)(kind, consequence)

/** `choices` are ordered from the safest. */
export const whenLater = (choices: readonly string[], kind: Hazard['kind'], consequence: string): Hazard =>
  when<string>((before, after) => choices.indexOf(after) > choices.indexOf(before))(kind, consequence)

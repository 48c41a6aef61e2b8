// SPDX-License-Identifier: Apache-2.0
// Keeps commands away from the units that a split has frozen or moved, so that at most one group can write a unit.
import type { GroupKeys } from '../../codec/key.ts'
import { BY_SESSION, BY_UID, byTopicOf } from '../../codec/movable-rows.ts'
import { decodeSplitState, owns, type SplitState } from '../../codec/split-codec.ts'
import type { CursorCommand } from '../../command/cursor-command.ts'
import type { RetainedCommand } from '../../command/retained-command.ts'
import type { SessionCommand } from '../../command/session-command.ts'
import type { NotOwned } from '../../command/split-command.ts'
import type { Machine, ReadSet, StateView } from '../state-machine.ts'

/** Returns the part of a command that concerns owned units, if any, and adds the indexes of its other units to `notOwned`. */
type Restrict<C> = (command: C, state: SplitState, notOwned: number[]) => C | undefined

export class OwnershipGuard<C> implements Machine<C> {
  readonly commandTypes: readonly number[]
  readonly #machine: Machine<C>
  readonly #stateKey: Buffer
  readonly #restrict: Restrict<C>

  constructor(machine: Machine<C>, keys: GroupKeys, restrict: Restrict<C>) {
    this.commandTypes = machine.commandTypes
    this.#machine = machine
    this.#stateKey = keys.split
    this.#restrict = restrict
  }

  decode(type: number, body: Buffer): C {
    return this.#machine.decode(type, body)
  }

  validate(command: C): void {
    this.#machine.validate?.(command)
  }

  declareReads(command: C, reads: ReadSet): void {
    reads.key(this.#stateKey)
    this.#machine.declareReads(command, reads)
  }

  apply(command: C, view: StateView): unknown {
    const state = decodeSplitState(view.get(this.#stateKey))
    if (state === undefined) return this.#machine.apply(command, view)
    const notOwned: number[] = []
    const owned = this.#restrict(command, state, notOwned)
    const reply = owned === undefined ? undefined : this.#machine.apply(owned, view)
    return notOwned.length === 0 ? reply : ({ notOwned, reply } satisfies NotOwned<unknown>)
  }
}

function keep<Unit>(units: readonly Unit[], isOwned: (unit: Unit) => boolean, notOwned: number[]): Unit[] {
  return units.filter((unit, at) => {
    if (isOwned(unit)) return true
    notOwned.push(at)
    return false
  })
}

export const ownedSessions: Restrict<SessionCommand> = (command, state, notOwned) =>
  keep([command], ({ key }) => owns(state, BY_SESSION, key), notOwned)[0]

export const ownedRetained: Restrict<RetainedCommand> = (command, state, notOwned) => {
  // The child collects what has moved there.
  if (command.kind === 'collect') return { ...command, dues: command.dues.filter((due) => owns(state, byTopicOf(due.tenant), due)) }
  const locator = byTopicOf(command.tenant)
  const isOwned = (unit: { readonly topic: string }): boolean => owns(state, locator, unit)
  if (command.kind === 'retain') return { ...command, writes: keep(command.writes, isOwned, notOwned) }
  return { ...command, topics: keep(command.topics, isOwned, notOwned) }
}

export const ownedCursors: Restrict<CursorCommand> = (command, state, notOwned) => {
  const isOwned = (unit: { readonly uid: number }): boolean => owns(state, BY_UID, unit)
  if (command.kind === 'claim') return keep([command], isOwned, notOwned)[0]
  if (command.kind === 'save') return { ...command, saves: keep(command.saves, isOwned, notOwned) }
  return { ...command, uids: keep(command.uids, (uid) => isOwned({ uid }), notOwned) }
}

// SPDX-License-Identifier: Apache-2.0
// Chooses where a new classic queue keeps its messages. The choice is final, so a later policy cannot make a queue volatile (D-4400).
import type { Compatibility } from '#base/compatibility/compatibility'
import { AmqpError } from '../codec/amqp-error.ts'
import { type FieldValue, stringOf } from '../codec/field-table.ts'
import { effectiveArguments } from './arguments.ts'
import { type Declaration, QUEUE_STORAGES, type Queue, type QueueDeclaration, type QueueStorage } from './model.ts'
import { ARCHIVE_KEY } from './policy-keys.ts'
import { loadTable, type PolicyRow } from './rows.ts'

export const STORAGE_KEY = 'queue-storage'
export const STORAGE_ARGUMENT = `x-${STORAGE_KEY}`

/** Whether AMQP lets a restart delete the queue, and its clients expect it to go without being asked. */
export const isTemporary = (queue: Pick<QueueDeclaration, 'isExclusive' | 'isAutoDelete' | 'isDurable'>): boolean =>
  queue.isExclusive || (queue.isAutoDelete && !queue.isDurable)

export const storageOf = ({ id }: Queue): QueueStorage => (id.home === undefined ? 'segment' : 'memory')

/** What the queue's argument or policy asks for. */
export function requestedStorageOf(declaration: Pick<Declaration, 'arguments' | 'policy'>): QueueStorage | undefined {
  const name = stringOf(effectiveArguments(declaration).get(STORAGE_ARGUMENT))
  return QUEUE_STORAGES.find((storage) => storage === name)
}

/** `declaration` includes its policies. */
export function storageForNew(declaration: QueueDeclaration, compatibility: Pick<Compatibility, 'allows'>): QueueStorage {
  if (!compatibility.allows('memoryQueues')) return 'segment'
  return requestedStorageOf(declaration) ?? (isTemporary(declaration) ? 'memory' : 'segment')
}

/** Throws PRECONDITION_FAILED if the value of the argument or policy key asks for memory before the upgrade is finalized. */
export function checkStorageAvailable(field: FieldValue | undefined, compatibility: Pick<Compatibility, 'refusalOf'>): void {
  const refusal = stringOf(field) === 'memory' ? compatibility.refusalOf('memoryQueues', "the queue storage 'memory'") : undefined
  if (refusal !== undefined) throw refuse(refusal)
}

/** Throws PRECONDITION_FAILED if the policy chooses a storage that its queues could not have. */
export function checkStoragePolicy({ applyTo, definition }: PolicyRow, compatibility: Pick<Compatibility, 'refusalOf'>): void {
  const table = loadTable(definition)
  const field = table.get(STORAGE_KEY)
  if (field !== undefined && applyTo !== 'classic_queues')
    throw refuse(`only classic queues can choose their storage: a policy with '${STORAGE_KEY}' must apply to classic_queues`)
  if (stringOf(field) === 'memory' && table.has(ARCHIVE_KEY)) throw refuse(`a memory queue cannot have an '${ARCHIVE_KEY}'`)
  checkStorageAvailable(field, compatibility)
}

const refuse = (text: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text)

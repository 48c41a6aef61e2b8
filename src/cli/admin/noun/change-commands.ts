// SPDX-License-Identifier: Apache-2.0
// Commands for changes whose side effects are held.
import { type Command, command, operand, riskyCommand } from '../command.ts'

const ONE = { operands: [operand('ID', 'path.id', 'As `changes list` shows it')], preview: 'asks' } as const

export const CHANGE_COMMANDS: readonly Command[] = [
  command('changes list', 'GET /changes', 'List the changes whose side effects are held', { shows: 'changes' }),
  riskyCommand('changes confirm', 'POST /changes/{id}/confirm', 'End the hold of a change, so that its side effects act now', {
    ...ONE,
    done: 'change {id} is confirmed',
  }),
  riskyCommand(
    'changes undo',
    'POST /changes/{id}/undo',
    'Restore the earlier settings, or print the lines to restore in the configuration',
    { ...ONE, shows: 'undo', done: 'change {id} is undone' },
  ),
]

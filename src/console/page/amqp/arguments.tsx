// SPDX-License-Identifier: Apache-2.0
// Shows and edits the arguments of queues, exchanges and bindings.
import { isJson } from '../../api/exact-json.ts'
import type { AmqpQueue } from '../../api/types.ts'
import { TextAreaField } from '../../component/dialog-form.tsx'
import { settingsIn } from '../kafka/settings-text.ts'
import { linkTo } from '../route.ts'

type Arguments = AmqpQueue['arguments']

export const ArgumentsField = ({ example }: { readonly example: string }) => (
  <TextAreaField
    name="settings"
    label="Arguments"
    rows={3}
    note="One name=value per line. Quote a number to make it a string"
    placeholder={example}
  />
)

/** A longer number stays a string, because parsing could round it. */
export function argumentsIn(fields: FormData): object {
  const typed = (text: string): unknown => (/^(true|false|-?\d{1,15}|".*")$/.test(text) && isJson(text) ? JSON.parse(text) : text)
  return Object.fromEntries(Object.entries(settingsIn(fields)).map(([name, text]) => [name, typed(text)]))
}

export const argumentsText = (table: Arguments): string =>
  Object.entries(table)
    .map(([name, value]) => `${name}=${JSON.stringify(value)}`)
    .join(', ')

/** The inverse of `argumentsIn`. */
export const argumentsLines = (table: Arguments): string =>
  Object.entries(table)
    .map(([name, value]) => `${name}=${JSON.stringify(value)}`)
    .join('\n')

type Declared = Pick<AmqpQueue, 'vhost' | 'arguments' | 'policy' | 'policyName' | 'operatorPolicyName'>

export function ArgumentsNote({ of: { vhost, arguments: table, policy, policyName, operatorPolicyName } }: { readonly of: Declared }) {
  const names = [policyName, operatorPolicyName && `${operatorPolicyName} (operator)`].filter(Boolean).join(', ')
  return (
    <>
      {Object.keys(table).length > 0 && (
        <p>
          <span class="muted">Arguments</span> <code>{argumentsText(table)}</code>
        </p>
      )}
      {(policy || names) && (
        <p>
          <span class="muted">{names ? 'Policy' : 'Imported policy'}</span>{' '}
          {names && <a href={linkTo(['policies'], new URLSearchParams({ vhost }))}>{names}</a>}{' '}
          {policy && <code>{argumentsText(policy)}</code>}
        </p>
      )}
    </>
  )
}

// SPDX-License-Identifier: Apache-2.0
// Shows the arguments and policies of a queue or exchange.
import type { AmqpQueue } from '../../api/types.ts'
import { summaryOf } from '../../resource/resource-page.tsx'
import { linkTo } from '../route.ts'

type Declared = Pick<AmqpQueue, 'vhost' | 'arguments' | 'policy' | 'policyName' | 'operatorPolicyName'>

export function ArgumentsNote({ of: { vhost, arguments: table, policy, policyName, operatorPolicyName } }: { readonly of: Declared }) {
  const names = [policyName, operatorPolicyName && `${operatorPolicyName} (operator)`].filter(Boolean).join(', ')
  return (
    <>
      {Object.keys(table).length > 0 && (
        <p>
          <span class="muted">Arguments</span> <code>{summaryOf(table)}</code>
        </p>
      )}
      {(policy || names) && (
        <p>
          <span class="muted">{names ? 'Policy' : 'Imported policy'}</span>{' '}
          {names && <a href={linkTo(['policies'], new URLSearchParams({ vhost }))}>{names}</a>} {policy && <code>{summaryOf(policy)}</code>}
        </p>
      )}
    </>
  )
}

// SPDX-License-Identifier: Apache-2.0
// The buttons that drain and remove a node.
import type { AdminApi } from '../../api/admin-api.ts'
import type { ClusterMember, MembershipOutcome } from '../../api/types.ts'
import { CheckField, DialogForm } from '../../component/dialog-form.tsx'
import type { ActionRunner } from '../../component/use-action-runner.ts'

interface NodeActionsProps {
  readonly api: AdminApi
  readonly node: ClusterMember
  readonly actions: ActionRunner
}

/** A running node is drained before it is removed, so that the removal itself is quick. */
export function NodeActions({ api, node: { nodeId, state, drained }, actions }: NodeActionsProps) {
  const path = `/nodes/${nodeId}`
  const send = (method: 'PUT' | 'DELETE', to: string, notice: string): Promise<void> =>
    actions.send(api.send<MembershipOutcome>(method, to), notice)
  const remove = (fields: FormData): Promise<void> =>
    send('DELETE', fields.has('lose') ? `${path}?loseMessages=true` : path, `Node ${nodeId} is no longer a member.`)
  return (
    <div class="actions">
      {drained === 'operator' ? (
        <button
          type="button"
          onClick={() => void actions.run(() => api.send('DELETE', `${path}/drain`), `Node ${nodeId} is back in service.`)}
        >
          Cancel drain
        </button>
      ) : (
        <DialogForm
          text="Drain"
          submitLabel={`Drain node ${nodeId}`}
          onSend={() => send('PUT', `${path}/drain`, `Node ${nodeId} is being drained.`)}
        >
          <p>Its replicas and leaderships move to other nodes, as far as those can take them. Its clients stay connected.</p>
        </DialogForm>
      )}
      {(drained !== undefined || state === 'down') && (
        <DialogForm text="Remove" submitLabel={`Remove node ${nodeId}`} onSend={remove}>
          <p>
            The node leaves the cluster for good, and exits if it is running. Its memory queues and Kafka memory partitions are emptied.
            This is refused if a group would lose its quorum.
          </p>
          {state === 'down' && <CheckField name="lose" label="Discard the messages that only this node had" />}
        </DialogForm>
      )}
    </div>
  )
}

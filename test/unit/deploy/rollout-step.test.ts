// SPDX-License-Identifier: Apache-2.0
// When the Helm chart's rollout Job may bypass the disruption budget.
import assert from 'node:assert/strict'
import { test } from 'node:test'

interface Step {
  readonly action: string
  readonly pods?: readonly { readonly metadata: { readonly name: string } }[]
}

const SCRIPT = new URL('../../../../deploy/helm/robustmq/scripts/rollout-step.mjs', import.meta.url)
const { nextStep } = (await import(SCRIPT.href)) as { readonly nextStep: (state: object) => Step }

/** Each pod has been in its state, such as 'old crashed', for this long. Returns the action and the ordinals of its pods. */
function stepAfter(seconds: number, ...states: readonly string[]): string {
  const pods = states.map((text, at) => {
    const [revision, state] = text.split(' ')
    return {
      metadata: { name: String(at + 1), ownerReferences: [{ uid: 'set' }], labels: { 'controller-revision-hash': revision } },
      status: {
        conditions: [{ type: 'Ready', status: state === 'ready' ? 'True' : 'False', lastTransitionTime: '1970-01-01T00:00:00Z' }],
        containerStatuses: [{ name: 'robustmq', state: state === 'crashed' ? { waiting: {} } : { running: {} } }],
      },
    }
  })
  // The status lags behind the pods, as it can in a cluster.
  const sets = [{ metadata: { uid: 'set' }, spec: { replicas: 3 }, status: { updateRevision: 'new', availableReplicas: 3 } }]
  const { action, pods: chosen = [] } = nextStep({ sets, pods, hasReplaced: true, now: 1000 * seconds })
  return [action, ...chosen.map(({ metadata }) => metadata.name)].join(' ')
}

test('a ready pod is evicted only while all others are ready', () => {
  assert.equal(stepAfter(600, 'old ready', 'old ready', 'new ready'), 'evict 2')
  assert.equal(stepAfter(600, 'old ready', 'old ready', 'new unready'), 'wait')
  assert.equal(stepAfter(600, 'old ready', 'old ready'), 'wait')
})

test('an election is not mistaken for an outage', () => {
  assert.equal(stepAfter(10, 'old unready', 'old unready', 'old unready'), 'wait')
  assert.equal(stepAfter(60, 'old unready', 'old unready', 'old unready'), 'delete 1 2 3')
})

test('crashed pods are replaced at once, but not with a revision that is failing', () => {
  assert.equal(stepAfter(1, 'old crashed', 'old crashed', 'old unready'), 'delete 1 2')
  assert.equal(stepAfter(1, 'old crashed', 'old unready', 'new crashed'), 'wait')
})

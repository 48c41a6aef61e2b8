// SPDX-License-Identifier: Apache-2.0
// A cluster that the chart and program of the previous release installed is upgraded under load.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutKubernetes } from './kubernetes/control-plane.ts'
import { HelmRelease, NO_HOSTS, podNames } from './kubernetes/helm-release.ts'
import { RELEASED_TAG } from './kubernetes/pod-runtime.ts'
import { StoredMessages } from './stored-messages.ts'

test('the previous release keeps its messages through an upgrade, and gives up its engine', {
  skip: withoutKubernetes,
}, async (context) => {
  const pods = [...podNames('robustmq', 3), 'robustmq-engine-1']
  const release = await HelmRelease.open(context, pods)
  if (release === undefined) return context.skip(NO_HOSTS)
  const broker = release.broker('robustmq-1')
  await release.change(`helm install robustmq ${await release.released()} --set image.tag=${RELEASED_TAG},engines.replicas=1`)
  const messages = await StoredMessages.subscribe(broker)
  await messages.publish(broker, 'before')

  // The first node is replaced last.
  const during = release.untilLogged('rollout', /evict robustmq-3/).then(() => messages.publish(broker, 'during'))
  await Promise.all([release.upgrade('image.tag=next'), during])
  release.assertStoppedSingly(pods)

  await assert.rejects(release.upgrade('nodes.replicas=1'), /robustmq has 3 metadata voters/)
  await release.upgrade('engines.replicas=0')
  assert.equal((await release.status()).nodes.length, 3)
  await release.api.shell('kubectl rollout status statefulset/robustmq')
  await messages.publish(broker, 'after')
  await messages.verify(release.broker('robustmq-3'))
})

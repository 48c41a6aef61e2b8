// SPDX-License-Identifier: Apache-2.0
// The Helm chart on a real control plane: both layouts start in zones, and are scaled with the commands of the manual.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isAssignedEngine } from '#base/node-kind'
import { eventually } from '../eventually.ts'
import { withoutKubernetes } from './kubernetes/control-plane.ts'
import { example, HelmRelease, NO_HOSTS, podNames } from './kubernetes/helm-release.ts'
import { StoredMessages } from './stored-messages.ts'

const OPTIONS = { skip: withoutKubernetes }
const INSTALL = example('Installing').split('\n').at(-1) ?? ''
const [SCALE_UP = '', SCALE_DOWN = ''] = example('Scaling').split('\n')

/** The engines as 'address zone'. */
async function enginesOf(release: HelmRelease): Promise<readonly string[]> {
  const { nodes } = await release.status()
  return nodes.flatMap(({ node, address, zone }) => (isAssignedEngine(node) ? `${address} ${zone}` : [])).sort()
}

test('split roles learn their zones, and only a scale-down drains an engine', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context, [
    ...podNames('robustmq-meta', 3),
    ...podNames('robustmq-engine', 4),
    ...podNames('robustmq-broker', 2),
  ])
  if (release === undefined) return context.skip(NO_HOSTS)
  const expected = (count: number): readonly string[] =>
    podNames('robustmq-engine', count)
      .map((pod, at) => `${release.kubelet.latest(pod)?.sandbox?.ip}:1228 zone-${'abca'[at]}`)
      .sort()
  const broker = release.broker('robustmq-broker-1')
  await release.change(INSTALL)
  await release.ctl('wait', '--timeout', '170s')
  const messages = await StoredMessages.subscribe(broker)
  await messages.publish(broker, 'three')

  await release.change(SCALE_UP)
  assert.match(release.jobLog('scale-down'), /no engine is scaled away/)
  await release.ctl('wait', '--timeout', '170s')
  assert.deepEqual(await enginesOf(release), expected(4))
  await messages.publish(broker, 'four')

  await context.test('other changes that would abandon data are refused', async () => {
    await assert.rejects(release.upgrade('meta.replicas=1'), /robustmq-meta has 3 metadata voters/)
    await assert.rejects(release.upgrade('layout=combined'), /belong to the split layout/)
  })

  await context.test('while an engine is down, an upgrade passes and a scale-down is refused', async () => {
    release.kubelet.latest('robustmq-engine-4')?.process?.kill('SIGKILL')
    await release.upgrade('service.annotations.a=b')
    await assert.rejects(release.upgrade('engines.replicas=3'), /engine \d+ at \S+ does not answer/)
    await release.change('kubectl delete pod robustmq-engine-4')
    await release.ctl('wait', '--timeout', '170s')
    assert.deepEqual(await enginesOf(release), expected(4))
    assert.ok('data-robustmq-engine-4' in (await release.claims()))
  })

  await context.test('a scale-down under load removes the last engine and its volume', async () => {
    await Promise.all([release.change(SCALE_DOWN), messages.publish(broker, 'draining')])
    assert.match(release.jobLog('scale-down'), /is drained[\s\S]*is no longer a member/)
    assert.deepEqual(await enginesOf(release), expected(3))
    const kept = [...podNames('data-robustmq-engine', 3), ...podNames('data-robustmq-meta', 3)]
    await eventually(async () => assert.deepEqual(Object.keys(await release.claims()), kept))
    await release.ctl('wait', '--timeout', '170s')
  })

  // The remaining engines have three replicas of everything, so one more can fail.
  release.kubelet.latest('robustmq-engine-1')?.process?.kill('SIGKILL')
  await messages.publish(broker, 'after')
  await messages.verify(release.broker('robustmq-broker-2'))
})

test('rendered templates give combined nodes the zones of their pod labels, and drain an engine', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context, [...podNames('robustmq', 3), ...podNames('robustmq-engine', 2)])
  if (release === undefined) return context.skip(NO_HOSTS)
  const broker = release.broker('robustmq-2')
  const scaleTo = async (engines: number): Promise<void> => {
    await release.apply(`zones.enabled=true,zones.source=podLabel,engines.replicas=${engines} --kube-version 1.35.0`)
    await release.change('kubectl wait job --all --for=condition=Complete --timeout 3m')
  }
  const zones = async (): Promise<readonly unknown[]> => (await release.status()).nodes.map(({ zone }) => zone).sort()
  await scaleTo(2)
  await release.ctl('wait', '--timeout', '170s')
  const messages = await StoredMessages.subscribe(broker)
  await messages.publish(broker, 'before')

  await assert.rejects(scaleTo(1), /have not been drained/)
  await release.api.shell('kubectl wait job --all --for=condition=Complete --timeout 3m')
  await scaleTo(1)
  assert.deepEqual(await zones(), ['zone-a', 'zone-a', 'zone-b', 'zone-c'])

  await scaleTo(2)
  assert.deepEqual(await zones(), ['zone-a', 'zone-a', 'zone-b', 'zone-b', 'zone-c'])
  await messages.publish(broker, 'after')
  await messages.verify(release.broker('robustmq-3'))
  const shrink = `kubectl patch statefulset/robustmq-engine -p '{"spec":{"replicas":1}}'`
  await assert.rejects(release.api.shell(shrink), /have not been drained/, 'the first drain approves no second scale-down')
})

// SPDX-License-Identifier: Apache-2.0
// Which pods Kubernetes' controllers and the chart's Jobs stop together. The Jobs run, and the other pods only report a status.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PodDisruptionBudget } from 'kubernetes-types/policy/v1.js'
import { eventually, until } from '../eventually.ts'
import { CHART } from './helm.ts'
import { CORE, NAMESPACE, withoutKubernetes } from './kubernetes/control-plane.ts'
import { example, HelmRelease, NO_HOSTS, podNames } from './kubernetes/helm-release.ts'

const OPTIONS = { skip: withoutKubernetes }
const NODES = podNames('robustmq', 3)
const NODES_AND_ENGINES = [...NODES, ...podNames('robustmq-engine', 2)]

const evict = ({ api }: HelmRelease, name: string): Promise<unknown> =>
  api.call('POST', `${CORE}/pods/${name}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })

async function untilHealthy({ api }: HelmRelease, budget: string, count: number): Promise<void> {
  const path = `/apis/policy/v1/namespaces/${NAMESPACE}/poddisruptionbudgets/${budget}`
  await until(async () => (await api.call<PodDisruptionBudget>('GET', path)).status?.currentHealthy === count)
}

/** A new admission policy takes effect after a moment. */
const untilRefused = ({ api }: HelmRelease, command: string, cause: RegExp): Promise<void> =>
  eventually(() => assert.rejects(api.shell(`${command} --dry-run=server`), cause), { intervalMs: 1000 })

test('the previous release with nodes, engines and brokers', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context)
  if (release === undefined) return context.skip(NO_HOSTS)
  const { api, kubelet } = release
  const released = await release.released()
  await release.change(`helm install robustmq ${released} --set engines.replicas=2,brokers.replicas=2`)
  const claims = await release.claims()

  await context.test('upgrades in place, one pod at a time', async () => {
    await release.change(example('Upgrades and restarts').split('\n')[0] ?? '')
    release.assertStoppedSingly(NODES_AND_ENGINES)
    assert.deepEqual(await release.claims(), claims)
    await assert.rejects(api.shell('kubectl rollout restart statefulset/robustmq'), /has no effect/)
  })

  await context.test('while an engine is down, neither an eviction nor an upgrade stops a node', async () => {
    kubelet.faultOf = (name) => (name === 'robustmq-engine-1' ? 'unready' : undefined)
    await untilHealthy(release, 'robustmq', 4)
    await assert.rejects(evict(release, 'robustmq-1'), /disruption budget/)
    const restart = release.change(example('Upgrades and restarts').split('\n')[1] ?? '')
    await release.untilLogged(
      'rollout',
      /^(waiting for the StatefulSet controller\n)?requesting to evict robustmq-engine-1\n.*waiting for robustmq-engine-1/s,
    )
    release.assertStoppedSingly(['robustmq-engine-1'])
    kubelet.faultOf = () => undefined
    await restart
    release.assertStoppedSingly([...NODES, 'robustmq-engine-2'])
  })

  await context.test('grows its volumes without a restart', async () => {
    await assert.rejects(release.upgrade('nodes.storage=50Gi'), /from 20Gi to 50Gi: see "Growing volumes"/)
    await release.change(example('Growing volumes'))
    assert.equal(await api.shell('kubectl get pvc -o jsonpath={..requests.storage}'), '50Gi 50Gi 50Gi 20Gi 20Gi')
    assert.deepEqual(await release.claims(), claims)
    release.assertStoppedSingly([])
  })

  await context.test('never loses all its brokers', async () => {
    await assert.rejects(release.upgrade('fullnameOverride=other'), /cannot change after the installation/)
    await assert.rejects(release.upgrade('brokers.kind=StatefulSet'), /would stop all brokers/)
    await release.change(example('Changing the kind of brokers'))
    kubelet.faultOf = (name) => (name === 'robustmq-broker-1' ? 'unready' : undefined)
    await untilHealthy(release, 'robustmq-broker', 1)
    await assert.rejects(evict(release, 'robustmq-broker-2'), /disruption budget/)
  })
})

test('a default release', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context)
  if (release === undefined) return context.skip(NO_HOSTS)
  const { api, kubelet } = release
  await release.change(`helm install robustmq ${CHART}`)

  await context.test('gives one pod to a bad image, and rolls back', async () => {
    kubelet.faultOf = (_, image) => (image.endsWith(':bad') ? 'crashed' : undefined)
    const upgrade = assert.rejects(release.upgrade('image.tag=bad'), /post-upgrade/)
    await release.untilLogged('rollout', /waiting for robustmq-3/)
    await api.shell(`kubectl patch job/robustmq-rollout -p '{"spec":{"activeDeadlineSeconds":1}}'`)
    await upgrade
    await release.change('helm rollback robustmq 1')
    release.assertStoppedSingly(['robustmq-3', 'robustmq-3'])
  })

  await context.test('shares its budget between an upgrade and the drain of a machine', async () => {
    const upgrade = release.upgrade('image.tag=next,nodes.storage=20480Mi')
    await until(() => kubelet.stops.length > 0)
    await until(() => evict(release, 'robustmq-1').catch(() => false))
    await upgrade
    await release.settle()
    assert.deepEqual(new Set(kubelet.stops.splice(0).map(String)), new Set(NODES))
  })

  await context.test('allows kubectl rollout only while no pod is down', async () => {
    await release.change('kubectl rollout restart statefulset/robustmq; kubectl rollout status statefulset/robustmq')
    release.assertStoppedSingly(NODES)
    kubelet.faultOf = (name) => (name === 'robustmq-1' ? 'unready' : undefined)
    await untilRefused(release, 'kubectl set image statefulset/robustmq robustmq=other', /would stop a second one/)
  })

  await context.test('is repaired by an upgrade when it is down', async () => {
    kubelet.faultOf = (_, image) => (image.endsWith(':next') ? 'unready' : undefined)
    await untilHealthy(release, 'robustmq', 0)
    await release.upgrade('image.tag=repaired')
    await release.settle()
  })

  await context.test('gains an engine without a restart, and refuses TLS between running nodes', async () => {
    kubelet.stops.length = 0
    await release.upgrade('engines.replicas=1')
    await assert.rejects(release.upgrade('tls.clusterSecretName=robustmq'), /cannot communicate/)
    release.assertStoppedSingly([])
  })
})

test('rendered templates are applied over those of the previous release, and drop no undrained engine', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context)
  if (release === undefined) return context.skip(NO_HOSTS)
  await release.apply('engines.replicas=2', await release.released())
  await release.settle()

  await release.change(example('Applying rendered templates').replace('--set ', '--set engines.replicas=2,image.tag=next,'))
  release.assertStoppedSingly(NODES_AND_ENGINES)

  await release.apply('engines.replicas=2,image.tag=next')
  await assert.rejects(release.apply('engines.replicas=1,image.tag=next'), /have not been drained/)
  await untilRefused(release, 'kubectl delete statefulset/robustmq-engine', /have not been drained/)
  await untilRefused(release, 'kubectl scale statefulset/robustmq-engine --replicas=1', /These pods hold data/)
  await release.api.shell('kubectl delete statefulset/robustmq-engine --cascade=orphan --dry-run=server')
  release.assertStoppedSingly([])
})

test('the plain manifests are applied over those of the previous release, and do not undo a scale-up', OPTIONS, async (context) => {
  const release = await HelmRelease.open(context)
  if (release === undefined) return context.skip(NO_HOSTS)
  await release.change(`kubectl apply -k ${await release.released('deploy/kubernetes/split')}`)
  await release.change('kubectl apply -f deploy/kubernetes/policy; kubectl apply -k deploy/kubernetes/split')
  // Meta nodes and engines vote in separate groups, so one of each may be down.
  const stops = release.kubelet.stops.splice(0)
  assert.equal(stops.length, 6)
  for (const set of ['robustmq-meta', 'robustmq-engine']) {
    const downTogether = stops.map((down) => down.filter((pod) => pod.startsWith(set)).join())
    assert.deepEqual(new Set(downTogether.filter(Boolean)), new Set(podNames(set, 3)))
  }
  await release.change('kubectl scale statefulset/robustmq-engine --replicas=5')

  await untilRefused(release, 'kubectl apply -k deploy/kubernetes/split', /have not been drained/)

  release.kubelet.faultOf = (_, image) => (image === 'bad' ? 'crashed' : undefined)
  await release.api.shell('kubectl set image statefulset/robustmq-engine robustmq=bad')
  await until(() => release.kubelet.latest('robustmq-engine-5')?.pod.status?.containerStatuses?.[0]?.image === 'bad')
  await release.change('kubectl rollout undo statefulset/robustmq-engine')
  release.assertStoppedSingly(['robustmq-engine-5', 'robustmq-engine-5'])
})

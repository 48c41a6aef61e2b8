// SPDX-License-Identifier: Apache-2.0
// deploy/kubernetes: the objects are valid and consistent, and their environment configures a three-node cluster.
// Full tier only: it runs the program and the type checker on every manifest.
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Deployment, StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Container, Service } from 'kubernetes-types/core/v1.js'
import type { PodDisruptionBudget } from 'kubernetes-types/policy/v1.js'
import { readConfig } from '../../../roles/configuration/configuration.ts'
import { type Manifest, manifestsIn, ofKind as ofKindIn, typeErrors, workloadsOf } from './manifests.ts'
import { environmentOf, serviceLinks } from './pod-environment.ts'

const manifests = manifestsIn('deploy/kubernetes')
const split = manifestsIn('deploy/kubernetes/split')
const ofKind = <T>(kind: string, from = manifests): readonly T[] => ofKindIn<T>(kind, from)

suite('deploy/kubernetes', () => {
  const [nodes] = ofKind<StatefulSet>('StatefulSet') as [StatefulSet]
  const pod = nodes.spec?.template
  const container = pod?.spec?.containers[0] as Container

  test('every object is valid for Kubernetes', () => {
    assert.deepEqual(typeErrors([...manifests, ...split]), [])
    const misspelt = { apiVersion: 'v1', kind: 'Service', spec: { publishNotReady: true } }
    assert.match(typeErrors([misspelt]).join(), /publishNotReady/)
    assert.match(typeErrors([{ ...misspelt, spec: { ports: [{ port: '1883' }] } } as Manifest]).join(), /number/)
  })

  test('services, the disruption budget and volumes refer to existing objects', () => {
    const labels = pod?.metadata?.labels ?? {}
    const [brokers] = ofKind<Deployment>('Deployment') as [Deployment]
    assert.deepEqual(brokers.spec?.selector.matchLabels, brokers.spec?.template.metadata?.labels)
    const [clients] = ofKind<Service>('Service').filter(({ spec }) => spec?.clusterIP !== 'None')
    const forClients = clients?.spec?.selector ?? {}
    assert.deepEqual({ ...brokers.spec?.template.metadata?.labels, ...forClients }, brokers.spec?.template.metadata?.labels)
    const selectors = [
      nodes.spec?.selector.matchLabels,
      ...ofKind<Service>('Service').map(({ spec }) => spec?.selector),
      ...ofKind<PodDisruptionBudget>('PodDisruptionBudget')
        .filter(({ metadata }) => metadata?.name === 'robustmq')
        .map(({ spec }) => spec?.selector?.matchLabels),
    ]
    for (const selector of selectors) assert.deepEqual({ ...labels, ...selector }, labels)
    const ports = container.ports?.map(({ name }) => name)
    for (const { spec } of ofKind<Service>('Service'))
      for (const { targetPort } of spec?.ports ?? []) assert.ok(ports?.includes(String(targetPort)))
    const headless = ofKind<Service>('Service').find(({ metadata }) => metadata?.name === nodes.spec?.serviceName)
    assert.deepEqual([headless?.spec?.clusterIP, headless?.spec?.publishNotReadyAddresses], ['None', true])
    const volumes = [...(pod?.spec?.volumes ?? []), ...(nodes.spec?.volumeClaimTemplates ?? []).map(({ metadata }) => metadata)]
    for (const { name } of container.volumeMounts ?? []) assert.ok(volumes.some((volume) => volume?.name === name))
  })

  test('each pod is a node of its own, whatever services there are in the namespace', () => {
    const services = ofKind<Service>('Service')
    const foreign: Service = { metadata: { name: 'robustmq-http' }, spec: { ports: [{ name: 'web-page', port: 80 }] } }
    const configurations = [0, 1, 2].map((index) => {
      const environment = { ...serviceLinks([...services, foreign]), ...environmentOf(nodes, index) }
      const reading = readConfig({ file: undefined, settings: [] }, { environment, readFile: () => Buffer.of() })
      assert.ok(reading.kind === 'loaded', JSON.stringify(reading))
      return reading.config
    })
    assert.deepEqual(
      configurations.map(({ nodeId, nodeIp, kafka }) => [nodeId, nodeIp, kafka.advertisedAddress]),
      [1, 2, 3].map((id) => [id, `robustmq-${id}`, `robustmq-${id}.robustmq-nodes.messaging.svc`]),
    )
    for (const { metaAddrs } of configurations)
      assert.deepEqual(
        metaAddrs,
        [1, 2, 3].map((node) => ({ node, address: `robustmq-${node}.${nodes.spec?.serviceName}:1228` })),
      )
  })
})

test('in the split layout every selector matches one role, and clients reach brokers only', () => {
  const workloads = workloadsOf(split)
  const rolesOf = (selector: Readonly<Record<string, string>> = {}): string =>
    workloads
      .filter(({ spec }) => Object.entries(selector).every(([label, value]) => spec?.template.metadata?.labels?.[label] === value))
      .map((workload) => environmentOf(workload, 0)['ROBUSTMQ_ROLES'])
      .join()
  const services = ofKind<Service>('Service', split).map(({ metadata, spec }) => [metadata?.name, rolesOf(spec?.selector)])
  assert.deepEqual(Object.fromEntries(services), { robustmq: 'broker', 'robustmq-meta': 'meta', 'robustmq-engine': 'engine' })
  const owners = [...workloads, ...ofKind<PodDisruptionBudget>('PodDisruptionBudget', split)]
  assert.equal(owners.length, 6)
  for (const { metadata, spec } of owners) assert.equal(`robustmq-${rolesOf(spec?.selector?.matchLabels)}`, metadata?.name)
})

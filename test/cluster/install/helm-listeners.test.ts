// SPDX-License-Identifier: Apache-2.0
// The manual's values for TLS and external Kafka clients. The hosts file stands in for DNS and the load balancers.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import type { EndpointSlice } from 'kubernetes-types/discovery/v1.js'
import { eventually } from '../eventually.ts'
import { CHART } from './helm.ts'
import { NAMESPACE, withoutKubernetes } from './kubernetes/control-plane.ts'
import { example, HelmRelease, NO_HOSTS, podNames } from './kubernetes/helm-release.ts'
import { MACHINE_IP } from './kubernetes/pod-runtime.ts'

const PODS = [...podNames('robustmq', 3), 'robustmq-broker-1']
const INTERNAL = PODS.map((pod) => `${pod}.robustmq-${pod.includes('broker') ? 'broker' : 'nodes'}.${NAMESPACE}.svc`)
const CERTIFICATES = {
  'robustmq-tls': [...INTERNAL, '*.kafka.example.com'],
  'robustmq-cluster-tls': [...podNames('node', 3), 'node-broker'],
}

test('Kafka clients reach every pod over TLS, from inside and outside', { skip: withoutKubernetes }, async (context) => {
  const release = await HelmRelease.open(context, PODS)
  if (release === undefined) return context.skip(NO_HOSTS)
  const { api, hosts, directory } = release
  const ca = api.authority.cert
  for (const [secret, names] of Object.entries(CERTIFICATES)) {
    const { cert, key } = api.authority.issue(secret, { names: names.map((name) => `DNS:${name}`).join() })
    await api.shell(`kubectl create secret generic ${secret} --from-file=tls.crt=${cert},tls.key=${key},ca.crt=${ca}`)
  }
  const kcat = (address: string, words: string): Promise<string> => {
    const tls = `-X security.protocol=ssl -X ssl.ca.location=${ca} -X ssl.endpoint.identification.algorithm=https`
    return api.shell(`timeout 60 ${hosts.commandOn('api').join(' ')} kcat -b ${address} -m 30 ${tls} ${words}`)
  }
  const advertises = (address: string, expected: readonly string[]): Promise<void> =>
    eventually(async () => assert.deepEqual((await kcat(address, '-L')).match(/(?<=broker \d+ at )\S+/g)?.sort(), expected), {
      intervalMs: 1000,
    })

  writeFileSync(`${directory}/values.yaml`, `${example('TLS')}\n${example('External clients')}`)
  await release.change(`helm install robustmq ${CHART} -f ${directory}/values.yaml --set listeners.kafka=true,brokers.replicas=1`)
  for (const pod of PODS) {
    const ip = release.kubelet.latest(pod)?.sandbox?.ip ?? ''
    const path = `/apis/discovery.k8s.io/v1/namespaces/${NAMESPACE}/endpointslices?labelSelector=kubernetes.io/service-name=${pod}-kafka`
    const targetsOf = ({ endpoints, ports }: EndpointSlice) =>
      endpoints?.map(({ addresses }) => `${addresses[0]}:${ports?.[0]?.port}`) ?? []
    await eventually(async () => assert.deepEqual((await api.list<EndpointSlice>(path)).flatMap(targetsOf), [`${ip}:9094`]))
    hosts.addName(pod, `${pod}.kafka.example.com`, ip)
  }

  const [inside, outside] = [`${INTERNAL[0]}:9093`, 'robustmq-2.kafka.example.com:9094']
  await advertises(
    inside,
    INTERNAL.map((host) => `${host}:9093`),
  )
  await advertises(
    outside,
    PODS.map((pod) => `${pod}.kafka.example.com:9094`),
  )
  await kcat(outside, '-P -t orders <<< first')
  assert.equal(await kcat(inside, '-C -t orders -c 1'), 'first\n')
  const listening = await api.shell(`${hosts.commandOn('robustmq-1').join(' ')} ss -Hltn`)
  assert.deepEqual(listening.match(/(?<=:)\d+/g)?.sort(), ['1228', '58080', '8084', '8883', '9093', '9094'])
  await release.status()

  await release.upgrade('externalKafka.type=NodePort,externalKafka.host=')
  await release.settle()
  const nodePorts = await api.shell(`kubectl get service ${PODS.map((pod) => `${pod}-kafka`).join(' ')} -o jsonpath={..nodePort}`)
  await advertises(
    outside,
    nodePorts.split(' ').map((port) => `${MACHINE_IP}:${port}`),
  )
})

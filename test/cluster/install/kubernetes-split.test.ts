// SPDX-License-Identifier: Apache-2.0
// deploy/kubernetes/split without Kubernetes: its pods run with their environment, each in a network namespace.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { manifestsIn, workloadsOf } from '../../unit/deploy/manifests.ts'
import { environmentOf } from '../../unit/deploy/pod-environment.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENVIRONMENT } from './image-environment.ts'
import { NamedHosts } from './named-hosts.ts'
import { type Broker, runOn, StoredMessages } from './stored-messages.ts'

test('the pods store messages, and a rescheduled engine is found at its new address', async (context) => {
  const pods = workloadsOf(manifestsIn('deploy/kubernetes/split')).flatMap((workload) =>
    Array.from({ length: workload.spec?.replicas ?? 1 }, (_, index) => ({
      name: `${workload.metadata?.name}-${index + 1}`,
      service: workload.spec?.serviceName,
      environment: { ...IMAGE_ENVIRONMENT, ...environmentOf(workload, index) },
      directory: temporaryDirectory(context),
    })),
  )
  const hosts = NamedHosts.open(
    context,
    pods.map(({ name }) => name),
  )
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  const podOf = (name: string): (typeof pods)[number] => pods.find((pod) => pod.name === name) ?? assert.fail(`there is no pod ${name}`)
  const running = new Map<string, ServerProcess>()
  const start = async (name: string): Promise<void> => {
    const config = '[security]\nallow_anonymous = true\n'
    running.set(name, await ServerProcess.start({ ...podOf(name), config, prefix: hosts.commandOn(name), context }))
  }
  const broker = (name: string): Broker => ({ prefix: hosts.commandOn(name), port: running.get(name)?.port ?? 0 })
  const meta = podOf('robustmq-meta-1')
  const wait = (): Promise<string> =>
    runOn(hosts.commandOn(meta.name), ['ctl', 'cluster', 'wait', '--config', `${meta.directory}/config.toml`], meta.environment)
  for (const [index, { name, service }] of pods.entries()) {
    hosts.join(name, `10.213.0.${index + 1}`)
    if (service !== undefined) hosts.addName(name, `${name}.${service}`, `10.213.0.${index + 101}`)
  }

  await Promise.all(pods.map(({ name }) => start(name)))
  await wait()
  const messages = await StoredMessages.subscribe(broker('robustmq-broker-1'))
  await messages.publish(broker('robustmq-broker-2'), 'before')

  assert.equal(await running.get('robustmq-engine-2')?.stop(), 0)
  hosts.join('robustmq-engine-2', '10.213.0.50')
  await start('robustmq-engine-2')
  await wait()
  await messages.publish(broker('robustmq-broker-1'), 'after')
  await messages.verify(broker('robustmq-broker-2'))
})

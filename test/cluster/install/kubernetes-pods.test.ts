// SPDX-License-Identifier: Apache-2.0
// deploy/kubernetes without Kubernetes: its pods run with their environment, on hosts that have their names.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Service } from 'kubernetes-types/core/v1.js'
import { parseAllDocuments } from 'yaml'
import { environmentOf, serviceLinks } from '../../unit/deploy/pod-environment.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { IMAGE_ENVIRONMENT } from './image-environment.ts'
import { NamedHosts } from './named-hosts.ts'

const read = (name: string): string => readFileSync(new URL(`../../../../deploy/kubernetes/${name}`, import.meta.url), 'utf8')
const objects = <T>(name: string): readonly T[] => parseAllDocuments(read(name)).map((document) => document.toJS() as T)

test('three pods form a cluster although their DNS names appear late and still have stale addresses', async (context) => {
  const nodes = objects<StatefulSet>('nodes.yaml').find(({ kind }) => kind === 'StatefulSet') ?? assert.fail()
  const links = serviceLinks(objects<Service>('services.yaml'))
  const environments = [0, 1, 2].map((index) => ({ ...IMAGE_ENVIRONMENT, ...links, ...environmentOf(nodes, index) }))
  const names = environments.map((environment) => (environment as Readonly<Record<string, string>>)['ROBUSTMQ_NODE_IP'] as string)
  const hosts = NamedHosts.open(context, names)
  if (hosts === undefined) return context.skip('hosts of their own take Linux, root and iproute2')
  for (const [index, name] of names.entries()) hosts.join(name, `10.213.0.${index + 1}`)
  const pods = await Promise.all(
    environments.map((environment, index) => {
      const prefix = hosts.commandOn(names[index] as string)
      return ServerProcess.spawn({
        directory: temporaryDirectory(context),
        config: '[security]\nallow_anonymous = true\n',
        environment,
        prefix,
        context,
      })
    }),
  )
  await Promise.all(pods.map((pod) => pod.untilWritten('cannot communicate with another node')))
  for (const [index, name] of names.entries()) hosts.addName(name, `${name}.${nodes.spec?.serviceName}`, `10.213.0.${index + 101}`)
  await Promise.all(pods.map((pod) => pod.untilReady()))
  for (const pod of pods) assert.equal(await pod.stop(), 0)
})

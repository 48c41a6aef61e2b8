// SPDX-License-Identifier: Apache-2.0
// The environment that Kubernetes gives a container.
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { Container, Service } from 'kubernetes-types/core/v1.js'

type Environment = Readonly<Record<string, string>>

/** The environment of the first container in pod `index` (from 0) of a set. */
export const environmentOf = (set: StatefulSet, index: number): Environment =>
  containerEnvironment(set.spec?.template.spec?.containers[0], podFields(set, index))

/** What the downward API offers before the pod is scheduled, by field path. */
export function podFields({ metadata, spec }: StatefulSet, index: number): Environment {
  const ordinal = index + (spec?.ordinals?.start ?? 0)
  return {
    'metadata.namespace': 'messaging',
    'metadata.name': `${metadata?.name}-${ordinal}`,
    "metadata.labels['apps.kubernetes.io/pod-index']": String(ordinal),
  }
}

/** Secrets get stand-in values. */
export function containerEnvironment(container: Container | undefined, fields: Environment): Environment {
  const environment: Record<string, string> = {}
  for (const { name, value, valueFrom } of container?.env ?? []) {
    const expanded = value?.replace(/\$\((\w+)\)/g, (reference, earlier: string) => environment[earlier] ?? reference)
    const text = expanded ?? (valueFrom?.secretKeyRef ? 'the-secret-of-the-cluster' : fields[valueFrom?.fieldRef?.fieldPath ?? ''])
    if (text === undefined) throw new Error(`${name} has no value`)
    environment[name] = text
  }
  return environment
}

/** The variables that a container gets for the services in its namespace, unless `enableServiceLinks` is false. */
export function serviceLinks(services: readonly Service[]): Environment {
  const links: [string, string][] = []
  for (const [index, { metadata, spec }] of services.entries()) {
    const [prefix, host] = [constant(metadata?.name ?? ''), `10.96.0.${index + 10}`]
    const ports = spec?.ports ?? []
    if (spec?.clusterIP === 'None' || ports.length === 0) continue
    links.push([`${prefix}_SERVICE_HOST`, host], [`${prefix}_SERVICE_PORT`, String(ports[0]?.port)])
    links.push([`${prefix}_PORT`, `tcp://${host}:${ports[0]?.port}`])
    for (const { name, port, protocol = 'TCP' } of ports) {
      if (name !== undefined) links.push([`${prefix}_SERVICE_PORT_${constant(name)}`, String(port)])
      const one = `${prefix}_PORT_${port}_${protocol}`
      links.push([one, `${protocol.toLowerCase()}://${host}:${port}`], [`${one}_PROTO`, protocol.toLowerCase()])
      links.push([`${one}_PORT`, String(port)], [`${one}_ADDR`, host])
    }
  }
  return Object.fromEntries(links)
}

const constant = (name: string): string => name.toUpperCase().replaceAll('-', '_')

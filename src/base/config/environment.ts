// SPDX-License-Identifier: Apache-2.0
// Maps environment variables to configuration keys.
import type { Environment } from '../secret/reference.ts'

const PREFIX = 'ROBUSTMQ_'

/** 'mqtt.max_qos' is ROBUSTMQ_MQTT__MAX_QOS. */
export const environmentName = (path: string): string => PREFIX + path.toUpperCase().replaceAll('.', '__')

/** The path that a variable names, known or not. */
export const pathOfVariable = (variable: string): string => variable.slice(PREFIX.length).toLowerCase().replaceAll('__', '.')

const FILE_VARIABLE = 'ROBUSTMQ_CONFIG'

/** The configuration file of a command that names none. */
export const defaultConfigFile = (environment: Environment): string | undefined => environment[FILE_VARIABLE] || undefined

/** Read by the CLI. Having them in a shell profile must not prevent a node from starting. */
const CLI_VARIABLES: readonly string[] = ['ROBUSTMQ_URL', 'ROBUSTMQ_TOKEN', 'ROBUSTMQ_CONTEXT', FILE_VARIABLE]

export const isConfiguration = (variable: string, text: string): boolean =>
  variable.startsWith(PREFIX) && !CLI_VARIABLES.includes(variable) && !isLink(variable, text)

/**
 * Recognizes variables injected for Kubernetes Services and Docker links. A service named robustmq or robustmq-http produces names
 * with our prefix, including ROBUSTMQ_HTTP_PORT, where only the value reveals the origin.
 */
function isLink(variable: string, text: string): boolean {
  return (
    /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$|^ROBUSTMQ_(\w+_)?ENV_/.test(variable) ||
    (/_PORT$/.test(variable) && /^(tcp|udp|sctp):\/\//.test(text)) ||
    (/_NAME$/.test(variable) && /^\/[^/]+\/[^/]+$/.test(text))
  )
}

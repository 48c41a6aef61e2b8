// SPDX-License-Identifier: Apache-2.0
// The name of a connector in the paths of the admin API.
import * as z from 'zod'
import { CONNECTOR_NAME } from '#base/config/section/connector-schema'

export const NAME = z
  .string()
  .regex(CONNECTOR_NAME, 'expected 1 to 64 letters, digits, ".", "_" or "-"')
  .describe('Names the connector. Its dead letters are in the topic $dlq/NAME.')

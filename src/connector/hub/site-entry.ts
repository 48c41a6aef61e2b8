// SPDX-License-Identifier: Apache-2.0
// A site as every node of the hub knows it: by its user name, with the routes of its last connection.

import * as z from 'zod'
import { ROUTES } from '../link/routes.ts'

const ENTRY = z.object({ link: z.string(), cluster: z.string(), up: ROUTES, down: ROUTES })

export type SiteEntry = z.output<typeof ENTRY>

export const readSiteEntry = (value: unknown): SiteEntry | undefined => ENTRY.safeParse(value).data

// The lines of `GET /v1/jobs/ID/log/lines`.

import type { logLine } from './schemas/jobs.ts'
import type { Described } from './schemas/schema.ts'

export type LogLine = Described<typeof logLine>

// Loads the product's modules from the checkout that is tested, which may be another one.

import { join } from 'node:path'
import type * as Duties from '../../cli/agent/result-duties.ts'
import type * as Client from '../../cli/base/client.ts'
import type * as Main from '../../cli/main.ts'
import type * as Early from '../../cli/results/early/follow-files.ts'
import type * as Records from '../../cli/results/records.ts'
import type * as Rescan from '../../cli/results/rescan.ts'
import type * as Large from '../../node/host/data/large-inputs.ts'
import type * as Sharing from '../../node/host/data/shared-inputs.ts'
import type * as View from '../../node/scheduler/batch/view.ts'
import type * as Embedded from '../../node/scheduler/embedded/driver.ts'
import type * as Enroll from '../../node/site/enroll.ts'
import type * as Start from '../../node/start.ts'

interface Modules {
  'cli/agent/result-duties.ts': typeof Duties
  'cli/base/client.ts': typeof Client
  'cli/main.ts': typeof Main
  'cli/results/early/follow-files.ts': typeof Early
  'cli/results/records.ts': typeof Records
  'cli/results/rescan.ts': typeof Rescan
  'node/host/data/shared-inputs.ts': typeof Sharing
  'node/host/data/large-inputs.ts': typeof Large
  'node/scheduler/batch/view.ts': typeof View
  'node/scheduler/embedded/driver.ts': typeof Embedded
  'node/site/enroll.ts': typeof Enroll
  'node/start.ts': typeof Start
}

export interface Checkout {
  load<Path extends keyof Modules>(path: Path): Promise<Modules[Path]>
}

export function openCheckout(directory: string): Checkout {
  return {
    load: (path) => import(join(directory, path)),
  }
}

// Runs a whole site and its user's commands inside this process, from the sources of any checkout.
// Only the tasks are separate processes, in the sandbox of the embedded executor.

import { existsSync, mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Terminal } from '../../cli/base/terminal.ts'
import type * as Main from '../../cli/main.ts'
import type * as Sharing from '../../node/host/data/shared-inputs.ts'
import type * as View from '../../node/scheduler/batch/view.ts'
import type { Submission } from '../../node/scheduler/driver.ts'
import type * as Embedded from '../../node/scheduler/embedded/driver.ts'
import type * as Enroll from '../../node/site/enroll.ts'
import type * as Start from '../../node/start.ts'
import { resultLimits } from './case.ts'
import type { Site } from './through-gridnode.ts'
import { removeTree } from './tree.ts'

interface Modules {
  'cli/main.ts': typeof Main
  'node/host/data/shared-inputs.ts': typeof Sharing
  'node/scheduler/batch/view.ts': typeof View
  'node/scheduler/embedded/driver.ts': typeof Embedded
  'node/site/enroll.ts': typeof Enroll
  'node/start.ts': typeof Start
}

/** Only one site can be open at a time. */
export async function openLocalSite({
  checkout,
  parent,
}: {
  readonly checkout: string
  readonly parent: string
}): Promise<Site & AsyncDisposable> {
  const load = <Path extends keyof Modules>(path: Path) =>
    import(join(checkout, path)) as Promise<Modules[Path]>
  const { init } = await load('node/site/enroll.ts')
  const { start } = await load('node/start.ts')
  const { runGridnode } = await load('cli/main.ts')
  const { prototype: driver } = (await load('node/scheduler/embedded/driver.ts')).EmbeddedDriver
  const { viewArguments } = await load('node/scheduler/batch/view.ts')
  if (existsSync(join(checkout, 'node/host/data/shared-inputs.ts'))) {
    // The cases then have staged copies, copies of a shared tree, and overlays.
    const { sharingThresholds } = await load('node/host/data/shared-inputs.ts')
    sharingThresholds.tree.entries = 1
    sharingThresholds.overlay.entries = 1
  }
  const top = mkdtempSync(join(parent, 'site-'))
  const [directory, pipes] = [join(top, 'data'), join(top, 'pipes')]
  mkdirSync(pipes)
  // A released version lacks the key.
  const hasInPlace = existsSync(join(checkout, 'node/host/in-place'))
  await init({
    directory,
    site: 'home.test',
    listen: [],
    found: 'testers',
    scheduler: 'embedded',
    cores: 64,
    memoryBytes: 2 ** 36,
    set: {
      'accounts.shared': 'true',
      ...(hasInPlace && { 'accounts.in_place': 'false' }),
      'scheduler.sandbox': '"bubblewrap"',
      'scheduler.sandbox_paths': JSON.stringify([pipes]),
      'staging.spool_max': `"${2 * resultLimits.bytes}B"`,
      'log.level': '"error"',
    },
  })
  const onQueued = new Map<string, (submission: Submission) => void>()
  const batchHomes = new Set<string>()
  const submit = Reflect.get(driver, 'submit')
  driver.submit = function (submission, signal) {
    const { seenAt = '', roots: _, ...plain } = submission
    const home = /^.*\/home-\w+/.exec(seenAt)?.[0] ?? ''
    onQueued.get(home)?.(submission)
    if (!batchHomes.has(home)) return submit.call(this, submission, signal)
    // The sandbox then serves as a compute node that lacks the user's directories.
    const command = [...viewArguments(seenAt, submission), ...submission.command]
    return submit.call(this, { ...plain, command }, signal)
  }
  const daemon = await start({ directory })
  return {
    directory,
    host: { pipes, onQueued, batchHomes },
    async command(args, place) {
      const pieces: Buffer[] = []
      const code = await runGridnode(args, terminalOf(place, pieces))
      return { code, text: Buffer.concat(pieces).toString('latin1') }
    },
    async [Symbol.asyncDispose]() {
      await daemon.stop()
      driver.submit = submit
      removeTree(top)
    },
  }
}

function terminalOf(place: Pick<Terminal, 'cwd' | 'env'>, pieces: Buffer[]): Terminal {
  const sink = {
    write: async (data: string | Uint8Array) => void pieces.push(Buffer.from(data)),
    tty: false,
    columns: () => Infinity,
    colors: false,
  }
  const never = () => () => undefined
  return {
    ...place,
    out: sink,
    err: sink,
    nowEpochMs: Date.now,
    sleep: (milliseconds, signal) => delay(milliseconds, undefined, { signal }),
    onInterrupt: never,
    onStop: never,
    onHangup: never,
  }
}

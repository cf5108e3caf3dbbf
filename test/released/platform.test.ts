// Tests jobs that load modules, between the current version and the last released version.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended } from '../e2e/federation.ts'
import { logOf } from '../e2e/jobs.ts'
import type { Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { openPair } from './pair.ts'
import { named } from './versions.ts'

const t = suite('module requirements with released gridnode versions')

t(
  '[PLATFORM-1] [PLATFORM-5] jobs that load modules run with gridnode version 3 as home or host',
  async (ctx) => {
    const site = ['--scheduler', 'embedded', '--cores', '1']
    const version = named('3')
    const { folder, earlier, today } = await openPair(ctx, version, {
      earlier: [...site, '--set', 'attributes.software_gcc="9.3"'],
      today: site,
    })
    const run = async (home: Site, module: string, ...options: readonly string[]) => {
      writeFileSync(
        join(folder, 'job.sh'),
        `#!/bin/sh\nmodule load ${module}\necho $GRIDNODE_SITE\n`,
      )
      const words = ['submit', '-q', '-t', '1m', '--mem', '64M', ...options, 'job.sh']
      const client = { ...home, program: today.program }
      const { out, err } = await gridnodeAs(client, words, { user: 'ada', folder })
      await ended(home, out.trim())
      return `${err}ran at ${await logOf(home, out.trim())}`
    }
    assert.match(await run(today, 'gcc/9', '--place', 'remote'), 'ran at earlier')
    assert.match(await run(today, 'gcc/13'), /does not publish the module gcc\/13.*ran at today/s)
    assert.match(await run(today, 'gcc/13', '--sites', earlier.name), 'ran at earlier')
    assert.match(await run(earlier, 'gcc/13', '--place', 'remote'), 'ran at today')
  },
)

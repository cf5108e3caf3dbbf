// Tests how full module names are written into a script, and how they match a site's modules.

import { isModuleName } from '../../../../cli/submit/software/home-setup/module-login.ts'
import {
  moduleSteps,
  unlistedLoad,
} from '../../../../cli/submit/software/home-setup/module-versions.ts'
import { withFullName } from '../../../../cli/submit/software/home-setup/pin-modules.ts'
import { moduleListOf } from '../../../../protocol/rules/jobs/platform/module-list.ts'
import {
  platformMismatch,
  type SiteFacts,
} from '../../../../protocol/rules/jobs/platform/site-platform.ts'
import { scanWithoutFiles } from '../../../../protocol/scripts/script-facts.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('full module names')

const pinned = (script: string, line = 1) =>
  withFullName(script, { line, name: 'gmx', fullName: 'gmx/2.5' })

t('[PLATFORM-9] only the operand of a module command is replaced', () => {
  for (const script of [
    'module load @; gmx gmx # module load gmx',
    'module -q add gmx-tools "@" 2>/dev/null || echo module load gmx',
    'if ml @; then gmx; fi',
    'module purge && module try-load fftw \\\n  @\ngmx',
  ]) {
    assert.equal(pinned(script.replace('@', 'gmx')), script.replace('@', 'gmx/2.5'))
  }
  assert.equal(pinned('cat <<E\nx\nE\nml gmx', 4), 'cat <<E\nx\nE\nml gmx/2.5')
})

t('[PLATFORM-9] a name that the line does not spell out is not replaced', () => {
  for (const script of [
    'module load $M',
    'module load gmx; ml $M',
    'ml swap gmx gmx',
    'ml gmx; cp $0 run/',
  ]) {
    assert.equal(pinned(script), undefined, script)
  }
  assert.equal(pinned("cat >next.sh <<'END'\nmodule load gmx\nEND", 2), undefined)
})

t('[PLATFORM-9] a path or an option is not passed to the module system', () => {
  const words = ['R/4.3-foss', 'gmx@2', '/home/ada/x.lua', './x', 'a/../../x', '-f', 'a b', 'a/*']
  assert.equal(words.filter(isModuleName), ['R/4.3-foss', 'gmx@2'])
})

t('[PLATFORM-9] a full name matches no longer version', () => {
  const { modules } = moduleListOf([{ name: 'gmx/2.5' }], { separators: '.', loaded: [] })
  const site: SiteFacts = { modules, attributes: {} }
  const fits = (name: string, more: { full_names?: 1 }): boolean => {
    const needs = { modules: [name], ...more }
    return platformMismatch(needs, site) === undefined
  }
  const full = { full_names: 1 } as const
  assert.equal([fits('gmx/2', {}), fits('gmx/2', full), fits('gmx/2.5', full)], [true, false, true])
})

t('[PLATFORM-1] a script that loads more than 100 modules stays without loading any', () => {
  const outcomeFor = (length: number) => {
    const script = `module load ${Array.from({ length }, (_, at) => `library${at}/1`).join(' ')}`
    const scan = scanWithoutFiles({ script, args: [], options: {}, env: {} })
    const job = { script, scan, lines: [], env: {}, inheritsEnvironment: false }
    return [moduleSteps(job).commands.length, unlistedLoad(job)?.text]
  }
  const stays = [0, 'it has more than 100 module commands']
  assert.equal([100, 101, 200].map(outcomeFor), [[100, undefined], stays, stays])
})

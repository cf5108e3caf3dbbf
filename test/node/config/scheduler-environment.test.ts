// Tests the environment of the scheduler's commands.

import { localMachine, parseSources } from '../../../node/config/config.ts'
import { chosenText } from '../../../node/config/text.ts'
import { batchShell, type ShellConfig } from '../../../node/scheduler/batch/shell.ts'
import { inheritedProfile } from '../../../node/scheduler/lsf/profile.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('scheduler.environment')

function driverOf(kind: string, lines: string) {
  const text = `[site]\nname = "a.example"\n[network]\nlisten = ["/ip4/127.0.0.1/tcp/7700"]\n[scheduler]\nkind = "${kind}"\n${lines}\n`
  const { scheduler } = parseSources([{ file: 'gridnode.toml', text }], localMachine()).config
  return ('driver' in scheduler ? scheduler.driver : scheduler) as ShellConfig
}

t('every kind has the table, and its short keys', () => {
  const server = { PBS_SERVER: 'head', PBS_DEFAULT: 'head' }
  for (const [kind, lines, variables] of [
    ['slurm', 'conf = "/c"', { SLURM_CONF: '/c' }],
    ['lsf', 'conf = "/c"', { LSF_ENVDIR: '/c' }],
    ['htcondor', 'conf = "/c"', { CONDOR_CONFIG: '/c' }],
    ['pbs', 'server = "head"', server],
    ['torque', 'server = "head"', server],
    [
      'grid-engine',
      'root = "/r"\ncell = "c"\nqmaster_port = 1\nexecd_port = 2',
      { SGE_ROOT: '/r', SGE_CELL: 'c', SGE_QMASTER_PORT: '1', SGE_EXECD_PORT: '2' },
    ],
  ] as const) {
    const { environment } = driverOf(kind, `${lines}\nenvironment.MORE = "x"`)
    assert.equal(environment, { ...variables, MORE: 'x' })
  }
})

t('init writes a variable into the table', () => {
  const text = chosenText({ set: { 'scheduler.environment.LSF_BINDIR': '"/b"' } })
  assert.equal(text, '\n[scheduler.environment]\nLSF_BINDIR = "/b"\n')
})

t('rejects an entry that contradicts its short key, or replaces the account', () => {
  assert.throws(
    () => driverOf('lsf', 'conf = "/a"\nenvironment.LSF_ENVDIR = "/b"'),
    /differs from scheduler\.conf/,
  )
  assert.throws(() => driverOf('lsf', 'environment.HOME = "/b"'), /other than HOME/)
})

t('queries and submissions get the variables, and the dialect keeps its locale', async (ctx) => {
  const config = driverOf('lsf', 'environment = { LSF_SERVERDIR = "/s", LC_ALL = "POSIX" }')
  const shell = batchShell(config, { LC_ALL: 'C' })
  const argv = ['printenv', 'LSF_SERVERDIR', 'LC_ALL']
  assert.equal(await shell.output(argv, ctx.signal), '/s\nC\n')
  assert.equal((await shell.run({ argv, environment: {} }, ctx.signal)).stdout, '/s\nPOSIX\n')
})

t("LSF's commands inherit the daemon's profile, unless it is that of another cluster", () => {
  const own = { LSF_ENVDIR: '/c', LSF_SERVERDIR: '/s', LSF_BINDIR: '/b', LSB_DEFAULTQUEUE: 'q' }
  assert.equal(inheritedProfile({ LSF_ENVDIR: '/c', LSF_BINDIR: '/x' }, own), {
    LSF_SERVERDIR: '/s',
  })
  assert.equal(inheritedProfile({ LSF_ENVDIR: '/other' }, own), {})
})

// Tests DRMAA job templates, as a client's library sends them.

import { readTemplate } from '../../../../cli/compat/drmaa/template.ts'
import { beginEpochMs } from '../../../../cli/submit/start-conditions.ts'
import { expandPattern } from '../../../../protocol/rules/jobs/output-paths.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('DRMAA templates')
const from = (
  pairs: readonly string[],
  more: { tasks?: string; dialect?: 'slurm' | 'grid_engine' } = {},
) => readTemplate({ dialect: 'slurm', tasks: '', cwd: '/data', ...more, pairs })

t(
  "parses drmaa_native_specification into arguments, and reads the client's environment variables",
  () => {
    const { native, generated, env } = from([
      'drmaa_remote_command',
      '/opt/fit',
      'drmaa_native_specification',
      '-t 5 --comment "a b"',
      'env',
      'HOME=/home/ada',
      'env',
      'X=a=b',
    ])
    assert.equal([native, env], [['-t', '5', '--comment', 'a b'], { HOME: '/home/ada', X: 'a=b' }])
    assert.equal(generated.options, { workDirectory: '/data' })
  },
)

t("attributes map to options, and placeholders to the scheduler's patterns", () => {
  const pairs = [
    'drmaa_remote_command',
    'fit',
    'drmaa_wd',
    '$drmaa_hd_ph$/run',
    'env',
    'HOME=/home/ada',
    'drmaa_output_path',
    ':$drmaa_wd_ph$/out.$drmaa_incr_ph$',
    'drmaa_join_files',
    'y',
    'drmaa_js_state',
    'drmaa_hold',
    'drmaa_job_name',
    'fit 1',
    'drmaa_wct_hlimit',
    '1:30:05',
    'drmaa_v_env',
    'A=1',
    'drmaa_start_time',
    '2026/12/31 18:05',
    'drmaa_v_email',
    'ada@uni.example',
  ]
  const { options } = from(pairs, { tasks: '2-9:3', dialect: 'grid_engine' }).generated
  assert.equal(options, {
    name: 'fit 1',
    hold: true,
    array: {
      tasks: [
        [2, 2],
        [5, 5],
        [8, 8],
      ],
      atOnce: 0,
    },
    stdoutPath: '/home/ada/run/out.$TASK_ID',
    joinStreams: true,
    environment: [{ name: 'A', value: '1' }],
    begin: { kind: 'at', year: 2026, month: 12, day: 31, hour: 18, minute: 5, second: 0 },
    walltimeSeconds: 5_405,
    notify: ['end'],
    notifyTo: 'ada@uni.example',
    workDirectory: '/home/ada/run',
  })
})

t(
  'only DRMAA placeholders are expanded in an output path, not scheduler patterns such as %j',
  () => {
    const text = 'a%j %J%I%% $PBS_JOBID ^array_index^ \\ $GN_X25 $&'
    for (const dialect of ['slurm', 'pbs', 'torque', 'lsf'] as const) {
      const { stdoutPath = '' } = readTemplate({
        dialect,
        tasks: '7-7:1',
        cwd: '/100%x',
        pairs: [
          'drmaa_remote_command',
          'fit',
          'drmaa_output_path',
          `:$drmaa_wd_ph$/${text}.$drmaa_incr_ph$`,
        ],
      }).generated.options
      const facts = { dialect, job: '0000000000ff', name: 'fit', user: 'ada', array: true }
      assert.equal(expandPattern(facts, { task: 7, site: 'a' }, stdoutPath), `/100%x/${text}.7`)
    }
  },
)

t('if each task has its own working directory, the job directory is their common parent', () => {
  const { generated, inTaskDirectory } = from(
    [
      'drmaa_remote_command',
      'fit',
      'drmaa_wd',
      'runs/d.$drmaa_incr_ph$/x',
      'drmaa_error_path',
      ':$drmaa_wd_ph$/err',
    ],
    { tasks: '1-2:1' },
  )
  assert.equal(generated.options.workDirectory, '/data/runs')
  assert.equal([generated.options.stderrPath!, 'out', ''].map(inTaskDirectory), [
    '/data/runs/d.%a/x/err',
    'd.%a/x/out',
    '',
  ])
})

t('a time with a UTC offset is the same instant in every time zone', () => {
  const instant = (text: string): string => {
    const { begin } = from(['drmaa_remote_command', 'fit', 'drmaa_start_time', text]).generated
      .options
    return new Date(beginEpochMs(begin, Date.parse('2026-12-31T23:30Z'))!).toISOString()
  }
  assert.equal(
    ['2027/01/05 08:00 +01:00', '01/05 08:00:09 -07:30', '00:15 +01:00', '23:45 +00:00'].map(
      instant,
    ),
    [
      '2027-01-05T07:00:00.000Z',
      '2027-01-05T15:30:09.000Z',
      '2027-01-01T23:15:00.000Z',
      '2026-12-31T23:45:00.000Z',
    ],
  )
})

t('mail is requested for all drmaa_v_email addresses, unless drmaa_block_email is set', () => {
  const pairs = [
    'drmaa_remote_command',
    'fit',
    'drmaa_v_email',
    'a@x.example',
    'drmaa_v_email',
    'b@x.example',
  ]
  assert.equal(from(pairs).generated.options, {
    notify: ['end'],
    notifyTo: 'a@x.example,b@x.example',
    workDirectory: '/data',
  })
  assert.equal(from([...pairs, 'drmaa_block_email', '1']).generated.options, {
    notify: [],
    workDirectory: '/data',
  })
})

t(
  "a copy of the client's environment in drmaa_v_env exports the whole environment, as sbatch does",
  () => {
    const own = ['HOME=/home/ada', 'PATH=/bin', 'BASH_FUNC_ml%%=() { :; }', 'A=1', 'B=2']
    const read = (given: readonly string[]) =>
      from([
        'drmaa_remote_command',
        'fit',
        ...[...own, 'REMOVED=1'].flatMap((one) => ['env', one]),
        ...given.flatMap((one) => ['drmaa_v_env', one]),
      ])
    const copy = read([...own, 'B=changed'])
    assert.equal(copy.generated.options, {
      environment: [{ name: 'B', value: 'changed' }],
      wholeEnvironment: true,
      workDirectory: '/data',
    })
    assert.equal([copy.env['A'], copy.env['REMOVED'], copy.dropped], ['1', undefined, []])
    const few = read(['BASH_FUNC_f%%=() { :; }', 'not a name=1'])
    assert.equal(few.generated.options, {
      environment: [{ name: 'BASH_FUNC_f%%', value: '() { :; }' }],
      workDirectory: '/data',
    })
    assert.equal(few.dropped, ['not a name'])
  },
)

t('reports invalid attributes with the expected format', () => {
  const why = (pairs: readonly string[], tasks = ''): string => {
    try {
      from(['drmaa_remote_command', 'fit', ...pairs], { tasks })
      return ''
    } catch (error) {
      return (error as Error).message
    }
  }
  assert.equal(
    [
      why(['drmaa_start_time', 'soon']),
      why(['drmaa_native_specification', '-J "a']),
      why(['drmaa_job_category', 'long']),
      why(['drmaa_start_time', '13/01 25:00']),
      why(['drmaa_wd', 'd.$drmaa_incr_ph$']),
      why([], '0-3:1'),
      why([], '1-3:0'),
    ],
    [
      "drmaa_start_time: expected a time such as 2026/11/30 18:00, got 'soon'",
      "drmaa_native_specification: expected balanced quotes, got '-J \"a'",
      "drmaa_job_category: expected no category (use the native specification instead), got 'long'",
      "drmaa_start_time: expected a time such as 2026/11/30 18:00, got '13/01 25:00'",
      "drmaa_wd: expected $drmaa_incr_ph$ only in a bulk job, got 'd.$drmaa_incr_ph$'",
      'expected 1 to 100000 tasks, numbered from 1 upward, got 0-3:1',
      'expected 1 to 100000 tasks, numbered from 1 upward, got 1-3:0',
    ],
  )
})

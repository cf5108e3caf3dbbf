// Tests that a job takes its modules to a host with other versions and another module system.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { inPlace } from '../native/native-site.ts'
import { setUpOverflow, slurmDirectory } from '../overflow/overflow-site.ts'
import type { CampusSite } from '../site.ts'
import { waysAt, type Files } from './ways.ts'

const licensedText = 'only-for-the-licensee'

async function installAtHome(site: CampusSite): Promise<void> {
  const root = site.user('root')
  const add = (name: string, { more = '', tree = 'modulefiles', top = `/apps/${name}` } = {}) => {
    root.write(`${top}/bin/${name.split('/')[0]}`, `#!/bin/sh\necho ${top}\n`)
    root.write(`/apps/${tree}/${name}.lua`, `prepend_path("PATH", "${top}/bin")\n${more}\n`)
  }
  for (const name of ['gmx/2021.1', 'gmx/2022.5', 'gmx/2024', 'hostname/9', 'late/1']) add(name)
  for (const version of ['11', '12']) {
    const tree = `compiler/${version}`
    add(`cc/${version}`, { more: `prepend_path("MODULEPATH", "/apps/${tree}")` })
    add('solver/1', {
      tree,
      top: `/apps/cc-${version}-builds/solver/1`,
      more: 'setenv("BASE", "/apps"); setenv("XDG_DATA_DIRS", "/usr/share")',
    })
  }
  add('gaussian/16', { top: '/apps/g16', more: `-- ${licensedText}` })
  add('edition/1', { more: 'if userInGroup("ada") then setenv("EDITION", "full") end' })
  add('picky/1', {
    more: 'if os.getenv("GRIDNODE_SITE") == "sge.example" then LmodError("no") end',
  })
  add('viewer/1', { more: 'depends_on("gaussian")' })
  add('extra/1', { top: '/opt/extra/1' })
  for (const name of ['linked/1', 'plugin/1', 'mpi/4']) add(name)
  await root.run(`set -e; cd /apps; ln -s 2022.5.lua modulefiles/gmx/default
    build() {
      mkdir -p $1/lib; echo "char *text = \\"$3\\";" | cc -shared -xc -o $1/lib/lib$2.so -
      echo 'extern char *text; int puts(); int main() { puts(text); }' |
        cc -xc -o $2/*/bin/$2 - -L$1/lib -l$2 -Wl,-rpath,$1/lib
    }
    build /apps/zlib-1.3-k3vq7xw linked from-library
    build /apps/g16 plugin ${licensedText}
    build /apps/mpi/4 mpi rank`)
}

function installAtHost(site: CampusSite): void {
  const root = site.user('root')
  root.write('/apps/gmx/2024/bin/gmx', '#!/bin/sh\necho of the host\n')
  root.write('/sw/modulefiles/gmx/2022.5', '#%Module\nprepend-path PATH /apps/gmx/2024/bin\n')
}

let campus: Campus
const t = suite('campus: modules that a job takes along')
t.before(async (ctx) => {
  const configuration = [`AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`]
  const set = { 'data.export_software': '["/apps"]', 'data.licensed_modules': '["Gaussian"]' }
  campus = await openCampus(ctx, {
    sites: {
      slurm: { slurm: { configuration }, prepare: installAtHome, set },
      sge: { prepare: installAtHost },
    },
    set: inPlace,
  })
  await setUpOverflow(campus.site('slurm'))
  const ada = campus.site('slurm').user('ada')
  ada.write('modules/mine/1.lua', 'load("gmx/2021.1")\n')
  await ada.run('module load cc/11 solver; module save mine')
  ada.write('probe/job.sh', '#!/bin/bash\nmodule load gmx\n')
  await eventually(() => ada.run('gridnode quote job.sh 2>&1 | grep /apps/gmx', { cwd: 'probe' }))
})

const job = (code: string, first = '#!/bin/bash'): Files => ({
  'job.sh': `${first}\nexec >log 2>&1\n${code}\n`,
})
/** The scan cannot see this command. */
const hidden = (code: string): string => `eval "$(echo ${btoa(code)} | base64 -d)"`

interface Case {
  readonly files: Files
  readonly before?: string
  /** Without it, the job must leave. */
  readonly reason?: string
}

async function compare(
  cases: Record<string, Case>,
  way: 'overflow' | 'departing' | 'inCopy' = 'overflow',
) {
  const differences = await Promise.all(
    Object.entries(cases).map(async ([name, { files, before, reason }]) => {
      const ways = waysAt(campus, before)
      const plain = await ways.plain(`${name}-${way}`, files)
      const left = await ways[way](name, files)
      const isExplained = left.shown.replaceAll(/\s+/g, ' ').includes(reason ?? '')
      const isRight = left.files === plain && left.isAtHome === !!reason && isExplained
      return isRight ? [] : [JSON.stringify({ name, plain, ...left }, undefined, 1)]
    }),
  )
  assert.equal(differences.flat().length, 0, differences.flat().join('\n'))
}

const hierarchy = {
  files: job('module load cc/11 solver; solver; module swap cc cc/12; solver; module list'),
}
const loaded = {
  files: job('solver; env | grep XDG_DATA; module load gmx; gmx; module -t list'),
  before: 'module load cc/11 solver',
}

t('[SOFT-1] [SOFT-2] [SOFT-7] a job leaves the files of plain Slurm', async () => {
  await compare({
    hierarchy,
    loaded,
    helper: { files: { ...job('. ./env.sh; gmx'), 'env.sh': 'ml gmx\n' } },
    collection: { files: job('module restore mine; solver') },
    login: { files: job('module purge; module load gmx; gmx; module -t avail', '#!/bin/bash -l') },
    clean: {
      files: job('. /etc/profile\nmodule load gmx; gmx', '#!/bin/bash\n#SBATCH --export=NONE'),
    },
    own: { files: job('module use ~/modules; module load mine; gmx') },
    purged: {
      files: job('module purge; module load linked; linked'),
      before: 'module load extra',
    },
  })
  await compare({ hierarchy }, 'departing')
  await compare({ loaded }, 'inCopy')
})

t('[SOFT-1] a job of `submit` takes the modules of its shell', async () => {
  const options = `-qw -t 1m -m 64MiB --rank 'site == "sge.example" ? 1 : 0'`
  const out = await campus
    .site('slurm')
    .user('ada')
    .run(
      `module load cc/12 solver; job=$(gridnode submit ${options} -- solver)
    gridnode logs $job; gridnode status $job | grep -om1 sge.example`,
      { cwd: 'probe' },
    )
  assert.equal(out, '/apps/cc-12-builds/solver/1\nsge.example\n')
})

t('[SOFT-3] [SOFT-4] [SOFT-5] a job stays if its software cannot leave', () =>
  compare({
    licensed: {
      files: job('module load gaussian; gaussian'),
      reason: 'gaussian/16, which is licensed',
    },
    dependency: {
      files: job('module load viewer; viewer'),
      reason: 'gaussian/16, which is licensed',
    },
    library: { files: job('module load plugin; plugin'), reason: '/apps/g16 is licensed' },
    path: { files: job('/apps/g16/bin/gaussian'), reason: '/apps/g16 must not leave' },
    unloaded: {
      files: job('module purge'),
      before: 'module load gaussian',
      reason: 'unloads the module gaussian',
    },
    group: { files: job('module load edition'), reason: "the user's groups" },
    unexported: { files: job('module load extra; extra'), reason: 'does not export' },
    computed: { files: job('module load gmx/$(expr 2000 + 24); gmx'), reason: 'is not known' },
    nodes: {
      files: job('module load mpi; mpi', '#!/bin/bash\n#SBATCH -N 2'),
      reason: 'the MPI of this site',
    },
  }),
)

t('[SOFT-6] a run that uses other software of the site is repeated at the home', async () => {
  const unseen = (code: string, reason: string): Case => ({
    files: job(`module load cc; ${hidden(code)}; true`),
    reason,
  })
  await compare({
    shadowed: unseen('module load hostname; hostname', '/apps/hostname/9'),
    foreign: unseen('module load gmx/2024; gmx', '/apps/gmx/2024'),
    listed: unseen('echo /apps/cc/*', '/apps/cc/11'),
    withheld: unseen('module load gaussian', 'gaussian/16'),
  })
  const search = `grep -rlsF -e ${licensedText} -e 'echo /apps/hostname' /shared/gridnode /srv/gridnode`
  assert.equal((await campus.site('sge').user('root').attempt(search)).out, '')
})

t('[SOFT-2] [SOFT-5] an unknown launcher or module keeps a job, but no repeated one', () => {
  const files = (name: string) => ({
    ...job('module load cc/12; perl a.pl'),
    'a.pl': `print "module load ${name}";\n`,
  })
  return compare({
    launcher: {
      files: job('module load cc; [ $RANDOM != x ] || mpirun true', '#!/bin/bash\n#SBATCH -N 2'),
      reason: 'the MPI of this site',
    },
    repeated: { files: files('cc/12') },
    added: { files: files('gmx'), reason: 'are not known' },
  })
})

t('[SOFT-8] a run is repeated at the home if a module does not load at the host', () =>
  compare({
    picky: {
      files: job('module load picky; module -t list'),
      reason: 'could not load the module picky/1',
    },
  }),
)

t('[EXPORT-9] a module that becomes licensed does not leave with a queued job', async () => {
  const [ada, admin] = ['ada', 'gridnode'].map((name) => campus.site('slurm').user(name))
  const options = `-q --hold -t 1m -m 64MiB --rank 'site == "sge.example" ? 1 : 0'`
  const id = (
    await ada!.run(`module load late; gridnode submit ${options} -- late`, { cwd: 'probe' })
  ).trim()
  await admin!.run(`sed -i 's/"Gaussian"/&, "late"/' /srv/gridnode/*.toml; gridnode admin reload`)
  const { out } = await ada!.attempt(
    `gridnode job release ${id}; gridnode wait ${id}; gridnode status ${id}; gridnode logs ${id}`,
  )
  assert.match(campus.site('slurm').log(), 'whose software is no longer exported')
  assert.equal(
    await campus.site('sge').user('root').run('find /shared/gridnode -name late -type f'),
    '',
  )
  assert.match(out, /^\/apps\/late\/1$/m)
})

t('[SOFT-1] a site sends no modules until it sets data.licensed_modules', async () => {
  const [ada, admin] = ['ada', 'gridnode'].map((name) => campus.site('slurm').user(name))
  const sendsAfter = async (edit: string): Promise<boolean> => {
    await admin!.run(`sed -i '${edit}' /srv/gridnode/gridnode.toml; gridnode admin reload`)
    return (await ada!.run('gridnode quote job.sh 2>&1', { cwd: 'probe' })).includes('/apps/gmx')
  }
  assert.equal(await sendsAfter('/^licensed_modules/d'), false)
  assert.equal(await sendsAfter('/^export_software/a licensed_modules = []'), true)
})

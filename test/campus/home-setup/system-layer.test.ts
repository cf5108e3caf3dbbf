// Tests that jobs take their home's system from Debian 12 to Debian 13 and back. One host has
// bubblewrap, one Apptainer, and one the embedded executor.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { SystemLayerResponse } from '../../../protocol/api/system-layer.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { apptainerPrefix } from '../../real/data/apptainer.ts'
import { openCampus, type Campus } from '../campus.ts'
import { softwarePrefix } from '../centers/software.ts'
import { setUpOverflow } from '../overflow/overflow-site.ts'
import { homeFrom, runScript } from '../overflow/slurm-host.ts'
import { checkoutMount } from '../software.ts'

const releases = { north: 12, south: 13 } as const
type Center = keyof typeof releases
const token = 'q7Zp2Lx9Vb4Nc8Rt1Yw5Ke3H'

let campus: Campus
const t = suite("campus: the home's system")
t.before(async (ctx) => {
  if (!existsSync(`${softwarePrefix}/south/root`))
    ctx.skip('needs test/campus/centers/install-software')
  const center = (id: Center) => ({
    ...homeFrom(releases[id] * 1_000, `MpiDefault=${id === 'north' ? 'pmi2' : 'none'}`),
    system: `${softwarePrefix}/${id}/root`,
    slurmPrefix: '/usr',
    modules: 'none' as const,
    set: { 'data.licensed_modules': '[]' },
  })
  const apptainer = apptainerPrefix(ctx)
  // The centers have Open MPI without its headers.
  const built = ctx.tmp()
  const source = `${import.meta.dirname}/../../fixtures/ordinary-jobs/mpi/sum.c`
  execFileSync('mpicc', [source, '-o', `${built}/open-sum`])
  campus = await openCampus(ctx, {
    sites: {
      north: {
        ...center('north'),
        set: {
          ...center('north').set,
          'scheduler.bubblewrap': 'false',
          'scheduler.apptainer': '"userns"',
        },
        prepare: async (site) =>
          void (await site.user('root').run(`ln -s ${apptainer}/bin/apptainer /usr/local/bin`)),
      },
      south: { ...center('south'), rhel8: true },
      embedded: {},
    },
    mounts: {
      '/opt/built': built,
      '/opt/mpich': `${softwarePrefix}/mpich`,
      [apptainer]: apptainer,
    },
  })
  for (const id of ['north', 'south'] as const) {
    await campus.site(id).user('root').run(`set -e
      echo 'export MONITOR_TOKEN=${token}' >/etc/profile.d/monitor.sh
      printf '#!/bin/sh\\n. /etc/os-release; echo $VERSION_ID\\n' >/usr/local/bin/release
      chmod 755 /usr/local/bin/release; mkdir -p ~ada/mpi; cd ~ada/mpi; cp -r /opt/mpich/lib .
      cc -I /opt/mpich/include ${checkoutMount}/test/fixtures/ordinary-jobs/mpi/sum.c -o sum \\
        -L lib -lmpich -Wl,--disable-new-dtags,-rpath,"$PWD/lib"
      install /opt/built/open-sum /usr/local/bin
      chown -R ada: .`)
    await setUpOverflow(campus.site(id))
    await admin(id, 'publish-system')
  }
})

function admin(id: Center, command: string): Promise<string> {
  return campus.site(id).user('gridnode').run(`gridnode admin ${command}`)
}

async function layerOf(id: Center) {
  return (JSON.parse(await admin(id, 'publish-system --show --json')) as SystemLayerResponse).layer
}

for (const [from, to] of [
  ['north', 'south'],
  ['south', 'north'],
  ['south', 'embedded'],
] as const) {
  const release = releases[from]
  const run = async (cwd: string, script: string): Promise<string> => {
    const [home, host] = [campus.site(from), campus.site(to)]
    const { out, comment } = await runScript({ home, host, way: 'overflow', cwd }, script)
    assert.ok(comment.startsWith(`gridnode: ran at ${to}`), comment + out)
    return out
  }

  t(`[SYSTEM-5] ${from} to ${to}: the script, mpirun and exec have the home's system`, async () => {
    const script =
      '#SBATCH -n 2\necho $(release) $GRIDNODE_SITE\nmpirun --oversubscribe open-sum 1000'
    assert.equal(await run('one', script), `${release} ${to}.example\n2 ranks on 1 nodes: 500500\n`)
    const ada = campus.site(from).user('ada')
    ada.write('one/wait.sh', `#!/bin/sh\n#GRID --sites ${to}.example\nsleep 300\n`)
    const id = await ada.run('cd one; sbatch --parsable -p grid -t 5 --mem 500M wait.sh')
    const exec =
      "gridnode exec $(gridnode jobs | awk '/wait.sh/ && /running/ { print $1 }') -- release"
    assert.equal((await eventually(() => ada.run(exec))).trim(), `${release}`)
    await ada.run(`scancel ${id}`)
  })

  if (to === 'embedded') continue
  t(
    `[SYSTEM-6] [VAR-11] ${from} to ${to}: steps have it too, with the home's MpiDefault`,
    async () => {
      const script = `#SBATCH -N 2 --ntasks-per-node 2
export UCX_TLS=tcp,self LD_LIBRARY_PATH=$PWD/lib
scontrol show hostnames
show() { echo $(release) $LD_LIBRARY_PATH \${PMI_FD:-none} | sed 's/ [0-9]*$/ pmi2/'; }; export -f show
/usr/bin/srun bash -c show | uniq
srun -n 2 --export=LD_LIBRARY_PATH /usr/bin/printenv LD_LIBRARY_PATH | uniq
srun --mpi=pmi2 sh -c 'readlink /proc/self/ns/user >&2; exec ./sum 1000' 2>namespaces
sort -u namespaces | wc -l`
      const [lib, plugin] = ['/home/ada/mpi/lib', from === 'north' ? 'pmi2' : 'none']
      assert.equal(
        await run('mpi', script),
        `n1\nn2\n${release} ${lib} ${plugin}\n${lib}\n4 ranks on 2 nodes: 500500\n2\n`,
      )
    },
  )
}

t('a quote shows programs of another architecture, and commands that a host rejects', async () => {
  const ada = campus.site('north').user('ada')
  ada.write('power/job.sh', '#!/bin/sh\n./a\nsbatch job.sh\n')
  const out = await ada.run(`cd power; cp /bin/true a
    printf '\\25' | dd of=a bs=1 seek=18 conv=notrunc; gridnode quote job.sh 2>&1 || true`)
  assert.match(out, 'its programs are for ppc64le, but the published system')
  assert.match(out, 'sbatch is not allowed')
})

t(
  '[SYSTEM-1] [SYSTEM-4] only an administrator withdraws it, and an update suspends it',
  async () => {
    const site = campus.site('south')
    assert.ok((await site.user('ada').attempt('gridnode admin publish-system --withdraw')).code)
    assert.equal((await layerOf('south'))?.omitted.credential, ['/etc/profile.d/monitor.sh'])
    await site.user('gridnode').attempt('gridnode admin probe')
    assert.equal((await layerOf('south'))?.suspended, undefined)
    await site.user('root').run("sed -i '0,/^Version: .*/s//&.1/' /var/lib/dpkg/status")
    const { out } = await site.user('gridnode').attempt('gridnode admin probe')
    assert.match(out, /do not take the system along: the nodes' packages have changed/)
    assert.match(await admin('south', 'publish-system --withdraw'), /^no system is published/)
  },
)

t('a job in an image cannot share a path outside its directory', async () => {
  const { code, err } = await campus.site('embedded').user('ada').attempt(`mkdir -p run data; cd run
    mksquashfs ../data empty.sqsh; gridnode submit --image ./empty.sqsh --share ../data -- true`)
  assert.match(err, /cannot share .*data with a job in an image/)
  assert.equal(code, 2)
})

// Lists the profiles of centers: their published rules on a few small nodes. README.md explains how
// to add one. The rules are as of the cited documents, and may have changed since.

import { day, hour, type Job, type Profile } from './center.ts'

const mem = ({ memoryMib }: Job): string => `--mem=${memoryMib}M`
const memPerCpu = ({ memoryMib, cores }: Job): string =>
  `--mem-per-cpu=${Math.ceil(memoryMib / cores)}M`
/** For centers with 2 GiB per core, whose users request further cores to get more memory. */
const coresForMemory = ({ cores, memoryMib }: Job): number =>
  Math.max(cores, Math.ceil(memoryMib / 2_048))
const needsAccount = 'if not job.account then return reject("specify --account") end'

export const profiles: readonly Profile[] = [
  {
    // The user selects the QOS by walltime; the default allows 30 minutes.
    name: 'AWI',
    sources: ['https://spaces.awi.de/pages/diffpages.action?originalId=442341642&pageId=442352040'],
    assumed: 'one partition of shared nodes; a job over its limit stays pending',
    nodes: { c: { count: 5 } },
    partitions: ['compute Nodes=ALL Default=YES'],
    qos: {
      '30min': 'MaxWall=30',
      '12h': 'MaxWall=12:00:00',
      '48h': 'MaxWall=48:00:00 MaxTRESPU=node=3',
    },
    forbidden: ['-t 31'],
    sbatch: (job) =>
      `${mem(job)} --qos=${job.minutes <= 30 ? '30min' : job.minutes <= 12 * hour ? '12h' : '48h'}`,
    routes: ['{ qos = "30min" }', '{ qos = "12h" }', '{ qos = "48h" }'],
  },
  {
    // Whole nodes. Account, partition and QOS are required. `long` has a minimum walltime, and
    // `largescale` a minimum size.
    name: 'ARCHER2',
    sources: ['https://github.com/ARCHER2-HPC/archer2-docs: docs/user-guide/scheduler.md'],
    assumed: 'a filter enforces the required options; no serial and GPU nodes',
    nodes: { c: { count: 6 }, m: { count: 1, memoryMib: 16_384 } },
    partitions: [
      'standard Nodes=ALL OverSubscribe=EXCLUSIVE AllowQos=standard,short,long,largescale',
      'highmem Nodes=m1 OverSubscribe=EXCLUSIVE AllowQos=highmem',
    ],
    qos: {
      standard: 'MaxWall=24:00:00 MaxTRES=node=3 Flags=DenyOnLimit',
      short: 'MaxWall=20 MaxTRES=node=2 Flags=DenyOnLimit',
      long: 'MaxWall=96:00:00 MaxTRES=node=2 Flags=DenyOnLimit',
      largescale: 'MaxWall=12:00:00 MinTRESPerJob=node=4 Flags=DenyOnLimit',
      highmem: 'MaxWall=24:00:00 Flags=DenyOnLimit',
    },
    filter: `${needsAccount}
      if not job.qos then return reject("specify --qos") end
      if job.qos == "long" and job.time_limit < 1440 then return reject("too short for long") end`,
    forbidden: ['-p standard -q short', '-A project -p standard -q short -t 21'],
    sbatch: ({ minutes, nodes, memoryMib }) =>
      memoryMib > 8_192
        ? '-A project -p highmem -q highmem'
        : `-A project -p standard -q ${nodes > 3 ? 'largescale' : minutes > day ? 'long' : 'standard'}`,
    routes: [
      '{ memory_min = "8193MiB", queue = "highmem", qos = "highmem", account = "project", memory = "none" }',
      '{ queue = "standard", qos = "standard", account = "project", memory = "none" }',
      '{ queue = "standard", qos = "largescale", account = "project", memory = "none" }',
      '{ walltime_min = "24h", queue = "standard", qos = "long", account = "project", memory = "none" }',
    ],
  },
  {
    // Whole nodes, in partitions by node count.
    name: 'CSC Mahti',
    sources: [
      'https://github.com/CSCfi/csc-user-guide: docs/computing/running/batch-job-partitions.md',
    ],
    assumed: 'the account is required; the project may use `large`; no interactive partition',
    nodes: { c: { count: 6 } },
    partitions: [
      'test Nodes=ALL OverSubscribe=EXCLUSIVE MaxNodes=2 MaxTime=60',
      'medium Nodes=ALL OverSubscribe=EXCLUSIVE MaxNodes=3 MaxTime=36:00:00',
      'large Nodes=ALL OverSubscribe=EXCLUSIVE MinNodes=3 MaxTime=36:00:00',
    ],
    filter: needsAccount,
    forbidden: ['-A project -p large -N 1', '-A project -p medium -N 4'],
    sbatch: ({ nodes }) => `-A project -p ${nodes > 3 ? 'large' : 'medium'}`,
    routes: [
      '{ queue = "large", account = "project", memory = "none" }',
      '{ queue = "medium", account = "project", memory = "none" }',
    ],
  },
  {
    // Shared nodes, in partitions by node count, walltime, memory and GPUs.
    name: 'CSC Puhti',
    sources: [
      'https://github.com/CSCfi/csc-user-guide: docs/computing/running/batch-job-partitions.md',
    ],
    assumed: 'the account is required; the QOS of the GPU partition rejects jobs without a GPU',
    nodes: {
      c: { count: 5 },
      m: { count: 1, memoryMib: 32_768 },
      g: { count: 1, gpus: 2, gpuModel: 'v100' },
    },
    partitions: [
      'small Nodes=c[1-5] MaxNodes=1 MaxTime=3-0',
      'large Nodes=c[1-5] MaxTime=3-0',
      'longrun Nodes=c[1-5] MaxNodes=1 MaxTime=14-0',
      'hugemem Nodes=m1 MaxTime=3-0',
      'gpu Nodes=g1 MaxTime=3-0 QOS=gpu',
    ],
    qos: { normal: '', gpu: 'MinTRESPerJob=gres/gpu=1 Flags=DenyOnLimit' },
    filter: needsAccount,
    forbidden: ['-p small', '-A project -p gpu'],
    sbatch(job) {
      const byTime = job.minutes > 3 * day ? 'longrun' : 'small'
      const bySize = job.memoryMib > 8_192 ? 'hugemem' : job.nodes > 1 ? 'large' : byTime
      return `-A project ${mem(job)} -p ${job.gpus > 0 ? 'gpu' : bySize}`
    },
    routes: ['gpu', 'small', 'large', 'longrun', 'hugemem'].map(
      (queue) => `{ queue = "${queue}", account = "project" }`,
    ),
  },
  {
    // A job over a limit stays pending. A GPU job names the type and has four cores for each GPU.
    // Users request cores instead of memory, and some partitions allocate whole nodes.
    name: 'Berkeley Savio',
    sources: ['https://github.com/ucb-rit/savio-training-slurm-conda-spring-2024'],
    assumed: 'jobs on several nodes use the partition of whole nodes',
    nodes: {
      h: { count: 3 },
      c: { count: 4 },
      g: { count: 1, cpus: 8, memoryMib: 16_384, gpus: 2, gpuModel: 'a5000' },
    },
    partitions: [
      'savio4_htc Nodes=h[1-3] DefMemPerCPU=2048 AllowQos=savio_normal',
      'savio3 Nodes=c[1-4] OverSubscribe=EXCLUSIVE AllowQos=savio_normal',
      'savio4_gpu Nodes=g1 DefMemPerCPU=2048 AllowQos=a5k_gpu4_normal',
    ],
    qos: {
      savio_normal: 'MaxWall=72:00:00 MaxTRES=node=3',
      a5k_gpu4_normal: 'MaxWall=72:00:00 MinTRESPerJob=cpu=4,gres/gpu:a5000=1',
    },
    forbidden: [
      '-p savio4_htc -t 74:00:00',
      '-p savio4_gpu -q a5k_gpu4_normal --gres=gpu:a5000:1 -c 2',
    ],
    sbatch(job) {
      const gpu = `--gres=gpu:a5000:${job.gpus} -c ${Math.max(job.cores, 4 * job.gpus)}`
      if (job.gpus > 0) return `-p savio4_gpu -q a5k_gpu4_normal ${gpu}`
      return job.nodes > 1 ? '-p savio3' : `-p savio4_htc -c ${coresForMemory(job)}`
    },
    routes: [
      '{ gpus_min = 1, gpus_max = 1, queue = "savio4_gpu", qos = "a5k_gpu4_normal", cores_per_gpu = 4, arguments = ["--gres=gpu:a5000:1"] }',
      '{ nodes_min = 2, queue = "savio3", memory = "none" }',
      '{ nodes_max = 1, queue = "savio4_htc" }',
    ],
  },
  {
    // The QOS `long` exceeds the partition's limit, and `mem` has a minimum of memory.
    name: 'CU Boulder Alpine',
    sources: [
      'https://github.com/ResearchComputing/Documentation: docs/clusters/alpine/alpine-hardware.md',
    ],
    assumed: 'a QOS enforces the required GPU; jobs over a limit are rejected',
    nodes: {
      c: { count: 5 },
      m: { count: 1, memoryMib: 32_768 },
      g: { count: 1, gpus: 3, gpuModel: 'a100' },
    },
    partitions: [
      'amilan Nodes=c[1-5] Default=YES MaxTime=1-0 AllowQos=normal,long',
      'aa100 Nodes=g1 MaxTime=1-0 AllowQos=normal,long QOS=gpu',
      'amem Nodes=m1 MaxTime=7-0 AllowQos=mem',
    ],
    qos: {
      normal: 'MaxWall=1-0 Flags=DenyOnLimit',
      long: 'MaxWall=7-0 Flags=DenyOnLimit,PartitionTimeLimit',
      mem: 'MaxWall=7-0 MinTRESPerJob=mem=9G Flags=DenyOnLimit',
      gpu: 'MinTRESPerJob=gres/gpu=1 Flags=DenyOnLimit',
    },
    forbidden: ['-t 25:00:00', '-p amem -q mem --mem=1G', '-p aa100'],
    sbatch: (job) =>
      job.memoryMib > 8_192
        ? `${mem(job)} -p amem -q mem`
        : `${mem(job)} -p ${job.gpus > 0 ? 'aa100' : 'amilan'} -q ${job.minutes > day ? 'long' : 'normal'}`,
    routes: [
      '{ queue = "amilan,aa100", qos = "normal" }',
      '{ queue = "amilan,aa100", qos = "long" }',
      '{ queue = "amem", qos = "mem" }',
    ],
  },
  {
    // Memory must be requested per CPU, and jobs run for at most 120 hours.
    name: 'ETH Euler',
    sources: ['https://github.com/nf-core/configs: docs/ethz_euler.md, conf/ethz_euler.config'],
    assumed: 'one partition; job_submit.lua enforces the rule',
    nodes: { c: { count: 5 } },
    partitions: ['normal Nodes=ALL Default=YES MaxTime=120:00:00 DefMemPerCPU=1024'],
    filter: 'if job.min_mem_per_node then return reject("use --mem-per-cpu, not --mem") end',
    forbidden: ['--mem=1G'],
    sbatch: memPerCpu,
    routes: ['{ memory = "core" }'],
  },
  {
    // A filter selects the partition by walltime and GPUs.
    name: 'TU Darmstadt Lichtenberg',
    sources: ['https://www.hrz.tu-darmstadt.de/hlr/nutzung_hlr/rechenressourcen_hlr/index.en.jsp'],
    assumed: 'the filter rejects --partition, which the document only calls unnecessary',
    nodes: { c: { count: 5 }, g: { count: 1, gpus: 2 } },
    partitions: [
      'deflt_short Nodes=c[1-5] MaxTime=30',
      'deflt Nodes=c[1-4] Default=YES MaxTime=1-0',
      'long Nodes=c[1-2] MaxTime=7-0',
      'acc_short Nodes=g1 MaxTime=30',
      'acc_long Nodes=g1 MaxTime=7-0',
    ],
    filter: `if job.partition then return reject("do not specify a partition") end
      local short = job.time_limit <= 30
      if job.tres_per_node then job.partition = short and "acc_short" or "acc_long"
      elseif short then job.partition = "deflt_short"
      else job.partition = job.time_limit <= 1440 and "deflt" or "long" end`,
    forbidden: ['-p deflt'],
    sbatch: memPerCpu,
    routes: [
      '{ gpus_min = 1, queue = "acc_short,acc_long", omit_queue = true, memory = "core" }',
      '{ queue = "deflt_short,deflt,long", omit_queue = true, memory = "core" }',
    ],
  },
  {
    // Jobs name a QOS and the type of node, but no partition. The default QOS is `debug`.
    name: 'NERSC',
    sources: [
      'https://docs.nersc.gov/jobs/policy/',
      'https://github.com/Parsl/libsubmit/issues/66',
    ],
    assumed: 'the limits of 30 minutes and 48 hours; whole nodes with two threads per core',
    nodes: {
      c: { count: 6, cpus: 8, threads: 2, features: 'cpu' },
      g: { count: 1, cpus: 8, threads: 2, features: 'gpu', gpus: 4 },
    },
    partitions: ['system Nodes=ALL Default=YES OverSubscribe=EXCLUSIVE'],
    qos: { debug: 'MaxWall=30 Flags=DenyOnLimit', regular: 'MaxWall=48:00:00 Flags=DenyOnLimit' },
    filter: `if job.partition then return reject("specify a QOS, not a partition") end
      if job.features ~= "cpu" and job.features ~= "gpu" then return reject("specify -C") end`,
    forbidden: ['-q regular', '-C cpu -t 31'],
    sbatch: ({ gpus }) => `-q regular -C ${gpus > 0 ? 'gpu' : 'cpu'}`,
    routes: [
      '{ gpus_min = 1, qos = "regular", constraint = "gpu", omit_queue = true, memory = "none" }',
      '{ qos = "regular", constraint = "cpu", omit_queue = true, memory = "none" }',
    ],
  },
  {
    // Slurm counts hardware threads as CPUs, and allocates both threads of a core.
    name: 'USDA Ceres',
    sources: [
      'https://scinet.usda.gov/guides/use/resource-allocation',
      'https://scinet.usda.gov/guides/use/partitions-queues',
    ],
    assumed: 'no scavenger partition',
    nodes: { c: { count: 5, cpus: 8, threads: 2, memoryMib: 16_384 } },
    partitions: ['ceres Nodes=ALL Default=YES MaxTime=21-0 DefaultTime=120 DefMemPerCPU=2048'],
    forbidden: ['-t 22-0'],
    sbatch: mem,
    routes: [],
  },
  {
    // Each CPU comes with a fixed amount of memory, which is larger on high-memory nodes.
    name: 'Arizona Puma',
    sources: ['https://hpcdocs.hpc.arizona.edu/running_jobs/cpus_and_memory'],
    assumed: 'MaxMemPerCPU enforces the ratio; a partition for each type of node; 10 days',
    nodes: { c: { count: 5 }, m: { count: 1, memoryMib: 32_768 } },
    partitions: [
      'standard Nodes=c[1-5] Default=YES MaxTime=10-0 DefMemPerCPU=2048 MaxMemPerCPU=2048',
      'high_memory Nodes=m1 MaxTime=10-0 DefMemPerCPU=8192 MaxMemPerCPU=8192',
    ],
    forbidden: ['-c 4 --mem-per-cpu=4G'],
    sbatch: (job) => (job.memoryMib > 8_192 ? '-p high_memory' : `-c ${coresForMemory(job)}`),
    routes: ['{ queue = "standard" }', '{ memory_min = "8193MiB", queue = "high_memory" }'],
  },
  {
    // The size of an array is limited.
    name: 'York Viking',
    sources: [
      'https://wiki.york.ac.uk/pages/diffpagesbyversion.action?pageId=218794141&selectedPageVersions=1&selectedPageVersions=2',
    ],
    assumed: 'one partition of shared nodes; 48 hours',
    nodes: { c: { count: 5 } },
    partitions: ['nodes Nodes=ALL Default=YES MaxTime=2-0'],
    configuration: ['MaxArraySize=5'],
    forbidden: ['--array=0-5'],
    sbatch: mem,
    routes: [],
  },
  {
    // Parallel jobs get whole nodes, which differ in memory, for 8 hours. Small jobs share nodes
    // for up to a week.
    name: 'DKRZ Levante',
    sources: ['https://docs.dkrz.de/doc/levante/running-jobs/partitions-and-limits.html'],
    assumed: 'the account is required; two threads per core; one node and MaxMemPerCPU in `shared`',
    nodes: {
      c: { count: 4, cpus: 8, threads: 2 },
      m: { count: 1, cpus: 8, threads: 2, memoryMib: 16_384 },
      s: { count: 3, cpus: 8, threads: 2 },
      g: { count: 1, cpus: 8, threads: 2, gpus: 4, gpuModel: 'a100_80' },
    },
    partitions: [
      'compute Nodes=c[1-4],m1 OverSubscribe=EXCLUSIVE MaxTime=8:00:00',
      'shared Nodes=s[1-3] MaxNodes=1 MaxTime=7-0 MaxMemPerCPU=1024',
      'gpu Nodes=g1 MaxTime=12:00:00',
    ],
    filter: needsAccount,
    forbidden: ['-p shared', '-A project -p compute -t 9:00:00', '-A project -p shared -N 2'],
    sbatch(job) {
      const bySize = job.nodes > 1 || job.memoryMib > 8_192 ? 'compute' : 'shared'
      return `-A project ${mem(job)} -p ${job.gpus > 0 ? 'gpu' : bySize}`
    },
    routes: [
      '{ gpus_min = 1, queue = "gpu", account = "project" }',
      '{ queue = "shared", account = "project" }',
      '{ queue = "compute", account = "project" }',
    ],
  },
  {
    // Two generations of nodes have the same memory but different numbers of cores. Jobs on one
    // node share it, get further cores for their memory, and run for 168 hours. Jobs on several
    // nodes get them whole, for 96 hours.
    name: 'OSC Pitzer',
    sources: [
      'https://www.osc.edu/resources/technical_support/supercomputers/pitzer/batch_limit_rules',
      'https://www.osc.edu/supercomputing/batch-processing-at-osc/scheduling-policies-and-limits',
    ],
    assumed: 'the account is required; the partitions and features; one memory ratio for all',
    nodes: {
      s: { count: 4, cpus: 5, features: '40core' },
      k: { count: 4, cpus: 6, features: '48core' },
      m: { count: 1, memoryMib: 32_768 },
      g: { count: 1, cpus: 5, memoryMib: 16_384, gpus: 2 },
    },
    partitions: [
      'serial Nodes=s[1-4],k[1-4] Default=YES MaxNodes=1 MaxTime=7-0 MaxMemPerCPU=1600',
      'parallel Nodes=s[1-4],k[1-4] MinNodes=2 MaxTime=4-0 OverSubscribe=EXCLUSIVE',
      'largemem Nodes=m1 MaxTime=7-0 MaxMemPerCPU=8192',
      'gpuserial Nodes=g1 MaxTime=7-0 MaxMemPerCPU=3200',
    ],
    filter: needsAccount,
    forbidden: ['-p serial', '-A project -p serial -N 2', '-A project -p parallel -N 2 -t 5-0'],
    sbatch(job) {
      const bySize = job.nodes > 1 ? 'parallel' : job.memoryMib > 8_192 ? 'largemem' : 'serial'
      return `-A project ${mem(job)} -p ${job.gpus > 0 ? 'gpuserial' : bySize}`
    },
    routes: [
      '{ gpus_min = 1, queue = "gpuserial", account = "project" }',
      '{ queue = "serial", account = "project" }',
      // A bid assumes the smallest node. With one route for both sizes, the site bills 7% too little.
      '{ queue = "parallel", constraint = "48core", account = "project" }',
      '{ queue = "parallel", constraint = "40core", account = "project" }',
      '{ memory_min = "8193MiB", queue = "largemem", account = "project" }',
    ],
  },
  {
    // Each partition limits the running cores and memory of a user, and `gpu` also those of a job.
    // `highmem` has a minimum of memory.
    name: 'UC Riverside',
    sources: [
      'https://github.com/ucr-hpcc/ucr-hpcc.github.io: content/en/Manuals/hpc_cluster/queue.md, jobs.md',
    ],
    assumed: 'the QOS of the partitions enforce the limits; no limit per group',
    nodes: {
      c: { count: 5 },
      m: { count: 1, memoryMib: 32_768 },
      g: { count: 1, cpus: 8, gpus: 2 },
    },
    partitions: [
      'intel Nodes=c[1-5] Default=YES MaxTime=30-0 QOS=intel',
      'short Nodes=c[1-5] MaxTime=2:00:00 QOS=short',
      'highmem Nodes=m1 MaxTime=30-0 QOS=highmem',
      'gpu Nodes=g1 MaxTime=7-0 QOS=gpu',
    ],
    qos: {
      normal: '',
      intel: 'MaxTRESPU=cpu=16,mem=32G',
      short: 'MaxTRESPU=cpu=16,mem=32G',
      highmem: 'MaxTRESPU=cpu=2 MinTRESPerJob=mem=9G Flags=DenyOnLimit',
      gpu: 'MaxTRES=cpu=2 MaxTRESPU=cpu=6,gres/gpu=2 Flags=DenyOnLimit',
    },
    forbidden: ['-p gpu --gres=gpu:1 -c 3', '-p highmem --mem=1G', '-p short -t 121'],
    sbatch(job) {
      const byTime = job.minutes > 2 * hour ? 'intel' : 'short'
      return `${mem(job)} -p ${job.gpus > 0 ? 'gpu' : job.memoryMib > 8_192 ? 'highmem' : byTime}`
    },
    routes: [
      '{ gpus_min = 1, queue = "gpu" }',
      '{ queue = "short" }',
      '{ queue = "intel" }',
      '{ queue = "highmem" }',
    ],
  },
]

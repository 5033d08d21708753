import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'

export const JAR = '/usr/share/java/zookeeper.jar'
export const ZK_CLI = '/usr/share/zookeeper/bin/zkCli.sh'
const CURATOR = '/usr/share/java/curator-framework.jar'
/**
 * The class path for programs in Java. Each jar names those that it needs, and the last one prints
 * the log.
 */
export const CLASS_PATH = [CURATOR, JAR, '/usr/share/java/slf4j-simple.jar'].join(':')
/** Debian's own Python, because another one does not find Debian's packages. */
export const PYTHON = '/usr/bin/python3'

/** A sentence for each missing program. This installs nothing. */
export function missing(): string[] {
  const lacks: string[] = []
  // `java` can run a source file only if the compiler is installed, too.
  if (!runs('java', '-version') || !runs('javac', '-version'))
    lacks.push('A Java development kit is missing (Debian: apt-get install default-jdk-headless).')
  if (!existsSync(JAR) || !existsSync(ZK_CLI))
    lacks.push('Apache ZooKeeper is missing (Debian: apt-get install zookeeper).')
  if (!existsSync(CURATOR)) lacks.push('Curator is missing (Debian: apt-get install libcurator-framework-java).')
  if (!runs(PYTHON, '-c', 'import kazoo')) lacks.push('kazoo is missing (Debian: apt-get install python3-kazoo).')
  return lacks
}

function runs(command: string, ...args: string[]): boolean {
  try {
    execFileSync(command, args, { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

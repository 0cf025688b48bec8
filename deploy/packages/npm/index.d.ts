export interface StartOptions {
  /** The default is 1. */
  brokers?: number;
  /** The default is 1. */
  controllers?: number;
  /** Settings for every broker, such as `{ "auto.create.topics.enable": false }`. */
  settings?: Record<string, string | number | boolean>;
}

/** A running cluster. It is deleted by `close`, or when this process ends. */
export interface Cluster {
  /** The value of `bootstrap.servers` for Kafka clients. */
  readonly bootstrapServers: string;
  /** Each broker's URL for the REST API, the schema registry and the console. */
  readonly httpUrls: readonly string[];
  /** The first of `httpUrls`. */
  readonly httpUrl: string;
  /** The nodes' data, and their log files in `logs`. */
  readonly directory: string;
  /** Runs a `trimaran` command against this cluster, and returns its output. */
  run(args: readonly string[], input?: string): Promise<string>;
  /** Kills a broker with SIGKILL. Brokers are numbered from 1. */
  killBroker(broker: number): Promise<void>;
  /** Stops a broker after it has handed over its leaderships. */
  stopBroker(broker: number): Promise<void>;
  /** Starts a broker again with its data and addresses, and waits until it is ready. */
  startBroker(broker: number): Promise<void>;
  /** Kills the nodes and deletes their data. Further calls do nothing. */
  close(): Promise<void>;
}

/** Starts a temporary cluster on free ports, and waits until it is ready. */
export function start(options?: StartOptions): Promise<Cluster>;

/** The path of this package's program. */
export const executable: string;

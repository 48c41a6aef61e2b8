// SPDX-License-Identifier: Apache-2.0
// Maps key names of other brokers and servers to ours, for "did you mean" suggestions.

/** `name` is a key name without its section. */
export const equivalentKey = (name: string): string | undefined =>
  FOREIGN_NAMES.find(([, names]) => names.split(' ').includes(name.toLowerCase().replaceAll('-', '_')))?.[0]

const FOREIGN_NAMES: readonly (readonly [path: string, names: string])[] = [
  ['mqtt.tcp_port', 'port listener listeners tcp listen_port mqtt_port server_port default_port'],
  ['mqtt.tls_port', 'ssl_port mqtts_port secure_port ssl listeners_ssl'],
  ['mqtt.ws_port', 'websocket_port websockets_port websocket'],
  ['mqtt.wss_port', 'websocket_tls_port'],
  ['mqtt.bind', 'host bind_address bind_addr bind_interface address listen listen_address interface ip'],
  ['mqtt.connections_max', 'max_connections max_clients maxconn connection_limit global_max_connections'],
  ['kafka.advertised_address', 'advertised_listeners advertised_host_name advertised_host advertised_kafka_api'],
  ['mqtt.max_packet_size', 'message_size_limit max_message_size max_payload_size max_packet_bytes'],
  ['mqtt.max_qos', 'max_qos_allowed qos'],
  ['mqtt.keep_alive_max', 'max_keepalive keepalive keep_alive keepalive_interval server_keepalive'],
  ['mqtt.session_expiry_max', 'persistent_client_expiration session_expiry_interval session_expiry session_timeout'],
  ['mqtt.inflight_max', 'max_inflight max_inflight_messages'],
  ['mqtt.receive_maximum', 'max_awaiting_rel'],
  ['mqtt.client_id_bytes_max', 'max_clientid_len max_client_id_len'],
  ['mqtt.topic_levels_max', 'max_topic_levels'],
  ['mqtt.retain_available', 'retain'],
  ['mqtt_offline_message.max_messages', 'max_queued_messages max_mqueue_len max_offline_messages'],
  ['mqtt_offline_message.store_qos0', 'queue_qos0_messages mqueue_store_qos0'],
  ['data_path', 'persistence persistence_location data_dir data_directory datadir storage_path store_path db_path path dir'],
  ['log.level', 'log_level loglevel log_type verbosity log_dest connection_messages'],
  ['log.format', 'log_format log_timestamp log_timestamp_format'],
  ['http_port', 'admin_port api_port dashboard_port http_api_port management_port metrics_port prometheus_port'],
  ['node_id', 'broker_id node_name server_id'],
  ['cluster.secret', 'cookie node_cookie cluster_cookie'],
  ['meta_addrs', 'seeds peers cluster_nodes members initial_cluster discovery_seeds'],
  ['tls.cert', 'certfile cert_file certificate ssl_cert tls_cert server_cert'],
  ['tls.key', 'keyfile key_file private_key ssl_key tls_key server_key'],
  ['tls.crl', 'crlfile crl_file'],
  ['tls.ca', 'cafile ca_file capath cacertfile ca_cert tls_ca'],
  ['tls.verify_client', 'require_certificate verify client_auth'],
  ['tls.identity', 'use_identity_as_username use_subject_as_username peer_cert_as_username'],
  ['security.allow_anonymous', 'anonymous'],
  ['amqp.definitions_file', 'load_definitions definitions'],
  ['default_password', 'default_pass'],
  ['security.users', 'user username user_name password password_file passwd password_hash users_file authentication auth accounts'],
  ['security.acl', 'acl_file acls authorization permissions rules acl_rules'],
  ['engine.retention.max_age', 'retention_time retention_ms retention_hours log_retention_hours'],
  ['engine.retention.max_bytes', 'retention_bytes log_retention_bytes'],
]

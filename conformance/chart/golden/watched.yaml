# dashboards.yaml
apiVersion: v1
data:
- broker.json
kind: ConfigMap
metadata:
  annotations:
    grafana_folder: oncelog
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: '1'
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-dashboard-broker
  namespace: monitoring
---
apiVersion: v1
data:
- consumers.json
kind: ConfigMap
metadata:
  annotations:
    grafana_folder: oncelog
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: '1'
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-dashboard-consumers
  namespace: monitoring
---
apiVersion: v1
data:
- transactions.json
kind: ConfigMap
metadata:
  annotations:
    grafana_folder: oncelog
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    grafana_dashboard: '1'
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-dashboard-transactions
  namespace: monitoring
# grafanadashboards.yaml
apiVersion: grafana.integreatly.org/v1beta1
kind: GrafanaDashboard
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-broker
  namespace: monitoring
spec:
  allowCrossNamespaceImport: true
  folder: oncelog
  instanceSelector:
    matchLabels:
      dashboards: grafana
  json: "{\n  \"annotations\": {\n    \"list\": [\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\"\
    ,\n          \"uid\": \"${datasource}\"\n        },\n        \"enable\": true,\n        \"expr\": \"oncelog_start_time_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"} * 1000\",\n        \"hide\": false,\n        \"iconColor\": \"blue\",\n      \
    \  \"name\": \"Starts\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Broker started\",\n        \"useValueForTime\"\
    : true\n      },\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\
    \n        },\n        \"enable\": true,\n        \"expr\": \"changes(oncelog_operator_actions_total{job=~\\\"$job\\\"\
    ,instance=~\\\"$instance\\\"}[$__rate_interval]) > 0\",\n        \"hide\": false,\n        \"iconColor\": \"red\",\n \
    \       \"name\": \"Operators\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Operator: {{action}}\",\n   \
    \     \"useValueForTime\": false\n      }\n    ]\n  },\n  \"description\": \"One broker: traffic, requests, disk and process.\"\
    ,\n  \"editable\": false,\n  \"fiscalYearStartMonth\": 0,\n  \"graphTooltip\": 1,\n  \"links\": [\n    {\n      \"asDropdown\"\
    : false,\n      \"icon\": \"dashboard\",\n      \"includeVars\": true,\n      \"keepTime\": true,\n      \"tags\": [],\n\
    \      \"targetBlank\": false,\n      \"title\": \"Transactions\",\n      \"tooltip\": \"\",\n      \"type\": \"link\"\
    ,\n      \"url\": \"/d/oncelog-transactions\"\n    },\n    {\n      \"asDropdown\": false,\n      \"icon\": \"dashboard\"\
    ,\n      \"includeVars\": true,\n      \"keepTime\": true,\n      \"tags\": [],\n      \"targetBlank\": false,\n     \
    \ \"title\": \"Consumers\",\n      \"tooltip\": \"\",\n      \"type\": \"link\",\n      \"url\": \"/d/oncelog-consumers\"\
    \n    }\n  ],\n  \"liveNow\": false,\n  \"panels\": [\n    {\n      \"collapsed\": false,\n      \"gridPos\": {\n    \
    \    \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 0\n      },\n      \"id\": 1,\n      \"panels\"\
    : [],\n      \"title\": \"Health\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Whether all selected brokers\
    \ can serve clients.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\"\
    : \"thresholds\"\n          },\n          \"mappings\": [\n            {\n              \"options\": {\n             \
    \   \"0\": {\n                  \"color\": \"red\",\n                  \"index\": 0,\n                  \"text\": \"no\"\
    \n                },\n                \"1\": {\n                  \"color\": \"green\",\n                  \"index\":\
    \ 1,\n                  \"text\": \"yes\"\n                }\n              },\n              \"type\": \"value\"\n  \
    \          }\n          ],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"red\",\n                \"value\": null\n \
    \             },\n              {\n                \"color\": \"green\",\n                \"value\": 1\n             \
    \ }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n   \
    \   \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n        \"x\": 0,\n        \"y\": 1\n      },\n      \"id\"\
    : 2,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\"\
    : \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"min(oncelog_ready{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n  \
    \        \"legendFormat\": \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Ready\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Time since the broker last started; of several\
    \ brokers, the shortest.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"\
    mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n\
    \        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n        \"x\": 3,\n\
    \        \"y\": 1\n      },\n      \"id\": 3,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"min(time() - oncelog_start_time_seconds{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\"\
    ,\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Uptime\",\n      \"\
    type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Partitions that can be neither read nor written because their files are damaged.\
    \ /readyz names each file and the position of the damage.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n    \
    \      \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              },\n              {\n     \
    \           \"color\": \"red\",\n                \"value\": 1\n              }\n            ]\n          },\n        \
    \  \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n   \
    \     \"w\": 3,\n        \"x\": 6,\n        \"y\": 1\n      },\n      \"id\": 4,\n      \"options\": {\n        \"colorMode\"\
    : \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\"\
    ,\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n         \
    \   \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\"\
    : false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n \
    \         \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n         \
    \ },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_partitions_offline{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\"\
    : \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Partitions\
    \ offline\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n  \
    \      \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Free share of the disk; of several brokers, the\
    \ fullest disk.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"\
    thresholds\"\n          },\n          \"decimals\": 0,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n\
    \          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n       \
    \         \"color\": \"red\",\n                \"value\": null\n              },\n              {\n                \"\
    color\": \"yellow\",\n                \"value\": 0.05\n              },\n              {\n                \"color\": \"\
    green\",\n                \"value\": 0.15\n              }\n            ]\n          },\n          \"unit\": \"percentunit\"\
    \n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n      \
    \  \"x\": 9,\n        \"y\": 1\n      },\n      \"id\": 5,\n      \"options\": {\n        \"colorMode\": \"value\",\n\
    \        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"\
    percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\
    \n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n\
    \        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"\
    datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n       \
    \   \"editorMode\": \"code\",\n          \"expr\": \"min(oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"} / oncelog_disk_total_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\"\
    : \"A\"\n        }\n      ],\n      \"title\": \"Disk free\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Whether\
    \ a broker refuses new records because its disk is almost full.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n\
    \          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [\n            {\n\
    \              \"options\": {\n                \"0\": {\n                  \"color\": \"green\",\n                  \"\
    index\": 0,\n                  \"text\": \"no\"\n                },\n                \"1\": {\n                  \"color\"\
    : \"red\",\n                  \"index\": 1,\n                  \"text\": \"yes\"\n                }\n              },\n\
    \              \"type\": \"value\"\n            }\n          ],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"red\",\n         \
    \       \"value\": 1\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n      \
    \  \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n        \"x\": 12,\n     \
    \   \"y\": 1\n      },\n      \"id\": 6,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"max(oncelog_disk_space_low{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n   \
    \       \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\",\n        \
    \  \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Records refused\",\n      \"\
    type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Open client connections.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n\
    \          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"\
    noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n    \
    \          {\n                \"color\": \"blue\",\n                \"value\": null\n              }\n            ]\n\
    \          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 4,\n        \"w\": 3,\n        \"x\": 15,\n        \"y\": 1\n      },\n      \"id\": 7,\n      \"options\"\
    : {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n       \
    \ \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n      \
    \    \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n\
    \        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n  \
    \    },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n       \
    \     \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_connections{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Connections\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Requests a second, all types\
    \ together.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\
    \n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n          \
    \  \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\",\n        \
    \        \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"reqps\"\n        },\n  \
    \      \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n        \"x\": 18,\n \
    \       \"y\": 1\n      },\n      \"id\": 8,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(rate(oncelog_requests_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n  \
    \        \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Requests\",\n      \"type\"\
    : \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Share of the responses that carry an error code. Some are normal: fencing and rebalances\
    \ are reported as errors too.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n        \
    \    \"mode\": \"thresholds\"\n          },\n          \"decimals\": 1,\n          \"mappings\": [\n            {\n  \
    \            \"options\": {\n                \"match\": \"nan\",\n                \"result\": {\n                  \"\
    color\": \"text\",\n                  \"index\": 0,\n                  \"text\": \"no requests\"\n                }\n\
    \              },\n              \"type\": \"special\"\n            }\n          ],\n          \"noValue\": \"N/A\",\n\
    \          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n       \
    \         \"color\": \"green\",\n                \"value\": null\n              },\n              {\n                \"\
    color\": \"yellow\",\n                \"value\": 0.05\n              },\n              {\n                \"color\": \"\
    red\",\n                \"value\": 0.2\n              }\n            ]\n          },\n          \"unit\": \"percentunit\"\
    \n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 3,\n      \
    \  \"x\": 21,\n        \"y\": 1\n      },\n      \"id\": 9,\n      \"options\": {\n        \"colorMode\": \"value\",\n\
    \        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"\
    percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\
    \n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n\
    \        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"\
    datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n       \
    \   \"editorMode\": \"code\",\n          \"expr\": \"(sum(rate(oncelog_request_errors_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval])) or vector(0)) / sum(rate(oncelog_requests_total{job=~\\\"$job\\\",instance=~\\\"\
    $instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n       \
    \   \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n     \
    \ \"title\": \"Responses with an error\",\n      \"type\": \"stat\"\n    },\n    {\n      \"collapsed\": false,\n    \
    \  \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 5\n      },\n      \"id\"\
    : 10,\n      \"panels\": [],\n      \"title\": \"Traffic\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes a\
    \ second from producers, compressed as they were sent. The ten topics with most.\",\n      \"fieldConfig\": {\n      \
    \  \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\"\
    : {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"Bps\"\n        },\n        \"overrides\": []\n   \
    \   },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 6\n      },\n  \
    \    \"id\": 11,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ sum by (topic) (rate(oncelog_produced_bytes_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"\
    }[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Bytes\
    \ written by topic\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes a second sent to consumers. The ten topics\
    \ with most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"Bps\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 8,\n        \"y\": 6\n      },\n      \"id\": 12,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"topk(10, sum by (topic) (rate(oncelog_fetched_bytes_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n       \
    \ }\n      ],\n      \"title\": \"Bytes read by topic\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Records\
    \ a second from producers. The ten topics with most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n         \
    \ \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 6\n      },\n      \"id\": 13,\n      \"options\"\
    : {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n\
    \          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n       \
    \ },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n    \
    \  \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, sum by (topic)\
    \ (rate(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval])))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{topic}}\",\n\
    \          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Records written by topic\"\
    ,\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n       \
    \ \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Average number of records in a batch. Small batches cost\
    \ producers and the broker more time per record.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\"\
    : {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 14\n      },\n      \"id\": 14,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (topic) (rate(oncelog_produced_records_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval])) / (sum by (topic) (rate(oncelog_produced_batches_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval])) > 0)\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"\
    refId\": \"A\"\n        }\n      ],\n      \"title\": \"Records per batch\",\n      \"type\": \"timeseries\"\n    },\n\
    \    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n   \
    \   \"description\": \"Number of topics, and of their partitions.\",\n      \"fieldConfig\": {\n        \"defaults\":\
    \ {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 14\n      },\n      \"id\": 15,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_topics{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"topics\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n\
    \          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n        \
    \  },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_partitions{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"partitions\",\n          \"range\": true,\n          \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"Topics\
    \ and partitions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Open client connections, by the listener they\
    \ use.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 16,\n        \"y\": 14\n      },\n      \"id\": 16,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (listener) (oncelog_connections{job=~\\\"$job\\\",instance=~\\\"$instance\\\"\
    })\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{listener}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Connections by listener\"\
    ,\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n       \
    \ \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Authentications a second with SASL or a client certificate,\
    \ by result. The log says why one failed.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\":\
    \ {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 12,\n        \"x\": 0,\n        \"y\": 22\n      },\n      \"id\": 17,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (result) (rate(oncelog_authentications_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{result}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n      \
    \  }\n      ],\n      \"title\": \"Authentications\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Connections\
    \ a second that were closed because they did not authenticate, or because their address has too many. The log names the\
    \ address.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 12,\n        \"\
    x\": 12,\n        \"y\": 22\n      },\n      \"id\": 18,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (reason) (rate(oncelog_connections_refused_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n     \
    \     \"legendFormat\": \"{{reason}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Connections refused\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n \
    \       \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Requests a second\
    \ that ACLs denied, by the type of resource. The log names the principal and the right.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"\
    custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 30\n      },\n\
    \      \"id\": 19,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (resource_type) (rate(oncelog_authorization_denials_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{resource_type}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Denied requests\",\n\
    \      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"Connections a second from other machines to a listener that\
    \ advertises an address of this machine only. Such clients connect once and then cannot reach the broker. The log names\
    \ the setting to change.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"\
    mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n           \
    \ \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\"\
    : \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n      \
    \        \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n   \
    \         }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n     \
    \     \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n            \
    \    \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n          },\n          \"\
    unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"\
    w\": 12,\n        \"x\": 0,\n        \"y\": 38\n      },\n      \"id\": 20,\n      \"options\": {\n        \"legend\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\"\
    : \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n\
    \          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n\
    \          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n        \
    \  },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (listener) (rate(oncelog_wrong_door_connections_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{listener}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n    \
    \    }\n      ],\n      \"title\": \"Connections to the wrong listener\",\n      \"type\": \"timeseries\"\n    },\n  \
    \  {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n     \
    \ \"description\": \"Trace spans a second that did not reach the collector, because it is down or too slow. Only tracing\
    \ is affected.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"\
    palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\"\
    : 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\"\
    ,\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 12,\n        \"\
    x\": 12,\n        \"y\": 38\n      },\n      \"id\": 21,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (instance) (rate(oncelog_trace_spans_dropped_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n     \
    \     \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Trace spans lost\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\": false,\n\
    \      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 46\n      },\n      \"\
    id\": 22,\n      \"panels\": [],\n      \"title\": \"Requests\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Requests\
    \ a second. The ten types with most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n \
    \           \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 30,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 1,\n \
    \           \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n             \
    \ \"group\": \"A\",\n              \"mode\": \"normal\"\n            },\n            \"thresholdsStyle\": {\n        \
    \      \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"\
    noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n    \
    \          {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n\
    \          },\n          \"unit\": \"reqps\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 8,\n        \"w\": 12,\n        \"x\": 0,\n        \"y\": 47\n      },\n      \"id\": 23,\n      \"options\"\
    : {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n\
    \          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n       \
    \ },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n    \
    \  \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, sum by (api) (rate(oncelog_requests_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"{{api}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n\
    \        }\n      ],\n      \"title\": \"Requests by type\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"\
    datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Responses a second with an error code, by request type and error. The line \\\"none\\\" is always 0, so that the panel\
    \ is not empty when there are no errors.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n\
    \            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"reqps\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 12,\n        \"x\": 12,\n        \"y\": 47\n      },\n      \"id\": 24,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, sum by (api, error) (rate(oncelog_request_errors_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"{{api}} {{error}}\",\n          \"range\": true,\n          \"refId\"\
    : \"A\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"0 * sum(rate(oncelog_requests_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"none\",\n          \"range\": true,\n          \"refId\": \"B\"\n        }\n \
    \     ],\n      \"title\": \"Errors by type\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n\
    \        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Time from reading\
    \ the request until its response is ready. With acks=all that includes writing the records to disk.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n    \
    \  },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 55\n      },\n  \
    \    \"id\": 25,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=\\\"Produce\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\": {\n\
    \            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",api=\\\"Produce\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.999,\
    \ sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=\\\"Produce\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"p99.9\",\n          \"range\": true,\n          \"refId\": \"C\"\n        }\n      ],\n      \"title\": \"Produce\
    \ latency\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Includes waiting for new records: an idle consumer\
    \ shows its fetch.max.wait.ms.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n       \
    \     \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n   \
    \         \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n       \
    \     \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\"\
    : \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\"\
    : \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"\
    N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n\
    \                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n          },\n\
    \          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n\
    \        \"w\": 8,\n        \"x\": 8,\n        \"y\": 55\n      },\n      \"id\": 26,\n      \"options\": {\n        \"\
    legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\"\
    : \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n\
    \          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n\
    \          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n        \
    \  },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5, sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",api=\\\"Fetch\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p50\",\n          \"range\": true,\n          \"refId\"\
    : \"A\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99,\
    \ sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=\\\"Fetch\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"p99\",\n          \"range\": true,\n          \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"Fetch latency\"\
    ,\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n       \
    \ \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Time from reading the request until the transaction is\
    \ committed or aborted and the response is ready.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"\
    color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 55\n      },\n      \"id\": 27,\n      \"options\"\
    : {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n\
    \          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n       \
    \ },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n    \
    \  \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=\\\"EndTxn\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\": {\n\
    \            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",api=\\\"EndTxn\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        }\n      ],\n      \"title\": \"Commit and abort latency (EndTxn)\",\n      \"type\": \"timeseries\"\n\
    \    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n     \
    \ },\n      \"description\": \"99th percentile by type over the last few minutes, without the types that wait on purpose.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n\
    \        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 12,\n        \"x\": 0,\n\
    \        \"y\": 63\n      },\n      \"id\": 28,\n      \"options\": {\n        \"displayMode\": \"basic\",\n        \"\
    legend\": {\n          \"calcs\": [],\n          \"displayMode\": \"list\",\n          \"placement\": \"bottom\",\n  \
    \        \"showLegend\": false\n        },\n        \"maxVizHeight\": 32,\n        \"minVizHeight\": 12,\n        \"minVizWidth\"\
    : 8,\n        \"namePlacement\": \"left\",\n        \"orientation\": \"horizontal\",\n        \"reduceOptions\": {\n \
    \         \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\":\
    \ false\n        },\n        \"showUnfilled\": true,\n        \"sizing\": \"manual\",\n        \"valueMode\": \"color\"\
    \n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n    \
    \        \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ histogram_quantile(0.99, sum by (api, le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\",api!~\\\"Fetch|JoinGroup|SyncGroup\\\"}[$__rate_interval]))) > 0)\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": true,\n          \"legendFormat\": \"{{api}}\",\n          \"range\": false,\n          \"refId\"\
    : \"A\"\n        }\n      ],\n      \"title\": \"Slowest request types\",\n      \"type\": \"bargauge\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"How long requests wait before the broker reads them because requests in progress use all of net.request_memory_bytes.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n\
    \        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 12,\n        \"x\": 12,\n\
    \        \"y\": 63\n      },\n      \"id\": 29,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n\
    \            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"\
    placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\"\
    ,\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n \
    \           \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"histogram_quantile(0.5, sum by (le) (rate(oncelog_request_queue_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n    \
    \    },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_request_queue_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\": \"B\"\n    \
    \    }\n      ],\n      \"title\": \"Waiting for request memory\",\n      \"type\": \"timeseries\"\n    },\n    {\n  \
    \    \"collapsed\": false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"\
    y\": 71\n      },\n      \"id\": 30,\n      \"panels\": [],\n      \"title\": \"Storage\",\n      \"type\": \"row\"\n\
    \    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n     \
    \ },\n      \"description\": \"Duration of one fsync, for the journal, partition logs (log) and meta.db (ledger). Commits\
    \ and small writes wait for the journal, large writes for their log.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"area\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              },\n     \
    \         {\n                \"color\": \"yellow\",\n                \"value\": 0.1\n              },\n              {\n\
    \                \"color\": \"red\",\n                \"value\": 1\n              }\n            ]\n          },\n   \
    \       \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n  \
    \      \"w\": 6,\n        \"x\": 0,\n        \"y\": 72\n      },\n      \"id\": 31,\n      \"options\": {\n        \"\
    legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\"\
    : \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n\
    \          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n\
    \          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n        \
    \  },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5, sum by (file, le) (rate(oncelog_fsync_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"{{file}} p50\",\n          \"range\": true,\n          \"refId\": \"\
    A\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"\
    ${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum\
    \ by (file, le) (rate(oncelog_fsync_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{file}} p99\"\
    ,\n          \"range\": true,\n          \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"fsync latency\",\n\
    \      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"fsync calls a second, for the journal, partition logs (log)\
    \ and meta.db (ledger).\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"\
    mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n           \
    \ \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\"\
    : \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n      \
    \        \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n   \
    \         }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n     \
    \     \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n            \
    \    \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n          },\n          \"\
    unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"\
    w\": 6,\n        \"x\": 6,\n        \"y\": 72\n      },\n      \"id\": 32,\n      \"options\": {\n        \"legend\":\
    \ {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\"\
    : \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n\
    \          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n\
    \          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n        \
    \  },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (file) (rate(oncelog_fsync_duration_seconds_count{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{file}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n\
    \      ],\n      \"title\": \"fsync calls\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n\
    \        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Free and total\
    \ disk space, and the free space below which the broker refuses records (storage.low_free_bytes).\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"bytes\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 72\n      },\n\
    \      \"id\": 33,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"min\
    \ by (instance) (oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"\
    time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}} free\",\n          \"range\"\
    : true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max\
    \ by (instance) (oncelog_disk_total_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"\
    time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}} total\",\n          \"range\"\
    : true,\n          \"refId\": \"B\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max\
    \ by (instance) (oncelog_disk_low_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\"\
    : \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}} refuses records below\"\
    ,\n          \"range\": true,\n          \"refId\": \"C\"\n        }\n      ],\n      \"title\": \"Disk space\",\n   \
    \   \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Forecast: when free disk space reaches the mark below which the\
    \ broker refuses records, if it goes on falling as in the last half hour. One day means a day or more, or that free space\
    \ is not falling.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\"\
    : \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\"\
    : 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\"\
    ,\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"area\"\n            }\n    \
    \      },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"red\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 3600\n              },\n              {\n                \"color\": \"green\",\n               \
    \ \"value\": 14400\n              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\"\
    : []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 72\n  \
    \    },\n      \"id\": 34,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\"\
    ,\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n  \
    \        \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\"\
    : \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"\
    prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"\
    expr\": \"min by (instance) (clamp_max(1800 * clamp_min(min_over_time(oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[15m]) - last_over_time(oncelog_disk_low_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[15m]),\
    \ 0) / ((min_over_time(oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[6h] offset 30m) > last_over_time(oncelog_disk_low_free_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[15m]) or oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"\
    } offset 30m) - min_over_time(oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[15m]) > 0), 86400)\
    \ unless oncelog_disk_free_bytes{job=~\\\"$job\\\",instance=~\\\"$instance\\\"} > max_over_time(oncelog_disk_free_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[1h] offset 15m) or 86400 * (oncelog_disk_total_bytes{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"} > bool 0))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"\
    Time until records are refused\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"\
    type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes in the logs of the\
    \ partitions that have been used since the start.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"\
    color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"bytes\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 80\n      },\n      \"id\": 35,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (instance) (oncelog_log_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n   \
    \   ],\n      \"title\": \"Size of partition logs\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Segment\
    \ files of the partitions that have been used since the start.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n\
    \          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n          \
    \  \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n       \
    \     \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\"\
    : {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 6,\n        \"y\": 80\n      },\n      \"id\": 36,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (instance) (oncelog_log_segments{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n   \
    \   ],\n      \"title\": \"Log segments\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n \
    \       \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes a second\
    \ deleted from partition logs, by retention or because a client asked for it.\",\n      \"fieldConfig\": {\n        \"\
    defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\":\
    \ {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"Bps\"\n        },\n        \"overrides\": []\n   \
    \   },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 80\n      },\n\
    \      \"id\": 37,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (instance) (rate(oncelog_log_bytes_removed_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Bytes deleted\",\n\
    \      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"Segment files a second deleted from partition logs. Retention\
    \ always deletes whole segments.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n     \
    \       \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n \
    \           \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n     \
    \       \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\"\
    : \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\"\
    : \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"\
    N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n\
    \                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n          },\n\
    \          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n\
    \        \"w\": 6,\n        \"x\": 18,\n        \"y\": 80\n      },\n      \"id\": 38,\n      \"options\": {\n       \
    \ \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"\
    displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"\
    tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n\
    \        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (instance) (rate(oncelog_log_segments_removed_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n    \
    \    }\n      ],\n      \"title\": \"Segments deleted\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes of\
    \ partition logs that the next start would have to verify if the broker crashed now.\",\n      \"fieldConfig\": {\n  \
    \      \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\"\
    : [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n           \
    \ \"steps\": [\n              {\n                \"color\": \"blue\",\n                \"value\": null\n             \
    \ }\n            ]\n          },\n          \"unit\": \"bytes\"\n        },\n        \"overrides\": []\n      },\n   \
    \   \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 88\n      },\n      \"id\"\
    : 39,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\"\
    : \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_checkpoint_debt_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"To verify after a crash\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n   \
    \     \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Bytes of partition\
    \ logs that the last start had to verify because the broker had not been shut down cleanly.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"\
    mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n \
    \           \"steps\": [\n              {\n                \"color\": \"blue\",\n                \"value\": null\n   \
    \           }\n            ]\n          },\n          \"unit\": \"bytes\"\n        },\n        \"overrides\": []\n   \
    \   },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 6,\n        \"y\": 88\n      },\n \
    \     \"id\": 40,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n       \
    \ \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n\
    \        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\"\
    : \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\"\
    ,\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"\
    type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n \
    \         \"expr\": \"sum(oncelog_log_verified_bytes_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n      \
    \    \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\",\n          \"\
    range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Verified by the last start\",\n \
    \     \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\":\
    \ \"${datasource}\"\n      },\n      \"description\": \"Time from starting the process until clients could connect.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"\
    mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\",\n            \
    \    \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n                \"value\"\
    : 10\n              },\n              {\n                \"color\": \"red\",\n                \"value\": 30\n        \
    \      }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n  \
    \    \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 88\n      },\n      \"id\"\
    : 41,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\"\
    : \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max(oncelog_start_duration_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n  \
    \        \"legendFormat\": \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Last start took\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"How often, in the range shown,\
    \ the disk was completely full and the broker used its reserved space (storage.reserve_bytes) to store commits and aborts.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"decimals\": 0,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 1\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n   \
    \     \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 18,\n  \
    \      \"y\": 88\n      },\n      \"id\": 42,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(increase(oncelog_disk_reserve_spent_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"}[$__range]))\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\":\
    \ \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Emergency\
    \ disk space used\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Times a second that writes waited because the\
    \ journal was full. A few are normal while it grows after a start. If they continue, raise storage.journal_bytes or use\
    \ a faster disk.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\":\
    \ \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\"\
    : 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\"\
    ,\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 24,\n        \"x\"\
    : 0,\n        \"y\": 92\n      },\n      \"id\": 43,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (instance) (rate(oncelog_journal_stalls_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n     \
    \     \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Journal stalls\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\": false,\n  \
    \    \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 100\n      },\n      \"\
    id\": 44,\n      \"panels\": [],\n      \"title\": \"Process\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"CPU cores\
    \ in use.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\"\
    : 0,\n        \"y\": 101\n      },\n      \"id\": 45,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (instance) (rate(process_cpu_seconds_total{job=~\\\"$job\\\",instance=~\\\"\
    $instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n       \
    \   \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"CPU\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\":\
    \ \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Resident memory, and the size\
    \ of the address space, which is not memory in use.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"\
    color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"bytes\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 6,\n        \"y\": 101\n      },\n      \"id\": 46,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (instance) (process_resident_memory_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{instance}} resident\",\n          \"range\": true,\n          \"refId\": \"A\"\n     \
    \   },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (instance) (process_virtual_memory_bytes{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{instance}} addresses\",\n          \"range\": true,\n          \"refId\": \"B\"\n    \
    \    }\n      ],\n      \"title\": \"Memory\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n\
    \        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Open segment\
    \ files and connections, as a share of the limit of the operating system.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"area\"\n            }\n          },\n          \"mappings\": [],\n          \"max\": 1,\n\
    \          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              },\n              {\n                \"color\": \"yellow\",\n                \"value\": 0.6\n         \
    \     },\n              {\n                \"color\": \"red\",\n                \"value\": 0.8\n              }\n    \
    \        ]\n          },\n          \"unit\": \"percentunit\"\n        },\n        \"overrides\": []\n      },\n     \
    \ \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 101\n      },\n      \"id\"\
    : 47,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n           \
    \ \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\"\
    : true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max by (instance)\
    \ (process_open_fds{job=~\\\"$job\\\",instance=~\\\"$instance\\\"} / process_max_fds{job=~\\\"$job\\\",instance=~\\\"\
    $instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"\
    Open files\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Threads of the process.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 101\n      },\n\
    \      \"id\": 48,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (instance) (process_threads{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}}\",\n          \"range\": true,\n        \
    \  \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Threads\",\n      \"type\": \"timeseries\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Version and revision of each broker.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n\
    \            \"mode\": \"thresholds\"\n          },\n          \"custom\": {\n            \"align\": \"auto\",\n     \
    \       \"cellOptions\": {\n              \"type\": \"auto\"\n            },\n            \"inspect\": false\n       \
    \   },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\"\
    : \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"text\",\n                \"value\"\
    : null\n              }\n            ]\n          },\n          \"unit\": \"none\"\n        },\n        \"overrides\"\
    : []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 12,\n        \"x\": 0,\n        \"y\": 109\n \
    \     },\n      \"id\": 49,\n      \"options\": {\n        \"cellHeight\": \"sm\",\n        \"showHeader\": true\n   \
    \   },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n        \
    \    \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"oncelog_build_info{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}\",\n          \"format\": \"table\",\n          \"instant\": true,\n         \
    \ \"legendFormat\": \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"\
    title\": \"Version\",\n      \"transformations\": [\n        {\n          \"id\": \"organize\",\n          \"options\"\
    : {\n            \"excludeByName\": {\n              \"Time\": true,\n              \"Value\": true,\n              \"\
    Value #A\": true,\n              \"__name__\": true,\n              \"job\": true\n            },\n            \"indexByName\"\
    : {},\n            \"renameByName\": {}\n          }\n        }\n      ],\n      \"type\": \"table\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"durability = strict: an acknowledged record is on disk. marker_sync has no effect.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"custom\"\
    : {\n            \"align\": \"auto\",\n            \"cellOptions\": {\n              \"type\": \"auto\"\n            },\n\
    \            \"inspect\": false\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n        \
    \  \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n               \
    \ \"color\": \"text\",\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\"\
    : \"none\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n\
    \        \"x\": 12,\n        \"y\": 109\n      },\n      \"id\": 50,\n      \"options\": {\n        \"cellHeight\": \"\
    sm\",\n        \"showHeader\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n        \
    \    \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\"\
    ,\n          \"expr\": \"oncelog_durability_info{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}\",\n          \"format\"\
    : \"table\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\",\n          \"range\": false,\n   \
    \       \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Durability settings\",\n      \"transformations\": [\n\
    \        {\n          \"id\": \"organize\",\n          \"options\": {\n            \"excludeByName\": {\n            \
    \  \"Time\": true,\n              \"Value\": true,\n              \"Value #A\": true,\n              \"__name__\": true,\n\
    \              \"job\": true\n            },\n            \"indexByName\": {},\n            \"renameByName\": {}\n   \
    \       }\n        }\n      ],\n      \"type\": \"table\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"\
    prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"How often, in the range shown, a\
    \ topic or group was counted under \\\"(other)\\\" because 200 others already have time series of their own.\",\n    \
    \  \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n       \
    \   },\n          \"decimals\": 0,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 1\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n   \
    \     \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 18,\n  \
    \      \"y\": 109\n      },\n      \"id\": 51,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(increase(oncelog_metrics_series_dropped_total{job=~\\\"$job\\\",instance=~\\\"\
    $instance\\\"}[$__range]))\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\"\
    : \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Topics\
    \ and groups without own metrics\",\n      \"type\": \"stat\"\n    }\n  ],\n  \"refresh\": \"10s\",\n  \"schemaVersion\"\
    : 39,\n  \"tags\": [\n    \"oncelog\",\n    \"kafka\"\n  ],\n  \"templating\": {\n    \"list\": [\n      {\n        \"\
    current\": {\n          \"selected\": false,\n          \"text\": \"default\",\n          \"value\": \"default\"\n   \
    \     },\n        \"hide\": 0,\n        \"includeAll\": false,\n        \"label\": \"Data source\",\n        \"multi\"\
    : false,\n        \"name\": \"datasource\",\n        \"options\": [],\n        \"query\": \"prometheus\",\n        \"\
    refresh\": 1,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"type\": \"datasource\"\n      },\n\
    \      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"text\": [\n\
    \            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n        \"\
    datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n        \"definition\"\
    : \"label_values(oncelog_build_info, job)\",\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\":\
    \ \"Job\",\n        \"multi\": true,\n        \"name\": \"job\",\n        \"options\": [],\n        \"query\": {\n   \
    \       \"qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info, job)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\
    \n        },\n        \"refresh\": 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n\
    \        \"type\": \"query\"\n      },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\"\
    : true,\n          \"text\": [\n            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n  \
    \        ]\n        },\n        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\
    \n        },\n        \"definition\": \"label_values(oncelog_build_info{job=~\\\"$job\\\"}, instance)\",\n        \"hide\"\
    : 0,\n        \"includeAll\": true,\n        \"label\": \"Instance\",\n        \"multi\": true,\n        \"name\": \"\
    instance\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info{job=~\\\
    \"$job\\\"}, instance)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"\
    refresh\": 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\
    \n      },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"\
    text\": [\n            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n\
    \        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n  \
    \      \"definition\": \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\"\
    ,\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\": \"Topic\",\n        \"multi\": true,\n    \
    \    \"name\": \"topic\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\"\
    : \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\",\n          \"\
    refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"refresh\": 2,\n        \"regex\": \"\"\
    ,\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\n      }\n    ]\n  },\n  \"time\"\
    : {\n    \"from\": \"now-30m\",\n    \"to\": \"now\"\n  },\n  \"timepicker\": {},\n  \"timezone\": \"\",\n  \"title\"\
    : \"oncelog / Broker\",\n  \"uid\": \"oncelog-broker\",\n  \"version\": 1,\n  \"weekStart\": \"\"\n}"
---
apiVersion: grafana.integreatly.org/v1beta1
kind: GrafanaDashboard
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-consumers
  namespace: monitoring
spec:
  allowCrossNamespaceImport: true
  folder: oncelog
  instanceSelector:
    matchLabels:
      dashboards: grafana
  json: "{\n  \"annotations\": {\n    \"list\": [\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\"\
    ,\n          \"uid\": \"${datasource}\"\n        },\n        \"enable\": true,\n        \"expr\": \"oncelog_start_time_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"} * 1000\",\n        \"hide\": false,\n        \"iconColor\": \"blue\",\n      \
    \  \"name\": \"Starts\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Broker started\",\n        \"useValueForTime\"\
    : true\n      },\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\
    \n        },\n        \"enable\": true,\n        \"expr\": \"changes(oncelog_operator_actions_total{job=~\\\"$job\\\"\
    ,instance=~\\\"$instance\\\"}[$__rate_interval]) > 0\",\n        \"hide\": false,\n        \"iconColor\": \"red\",\n \
    \       \"name\": \"Operators\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Operator: {{action}}\",\n   \
    \     \"useValueForTime\": false\n      }\n    ]\n  },\n  \"description\": \"Consumer groups: their lag, and how much\
    \ of it open transactions cause.\",\n  \"editable\": false,\n  \"fiscalYearStartMonth\": 0,\n  \"graphTooltip\": 1,\n\
    \  \"links\": [\n    {\n      \"asDropdown\": false,\n      \"icon\": \"dashboard\",\n      \"includeVars\": true,\n \
    \     \"keepTime\": true,\n      \"tags\": [],\n      \"targetBlank\": false,\n      \"title\": \"Transactions\",\n  \
    \    \"tooltip\": \"\",\n      \"type\": \"link\",\n      \"url\": \"/d/oncelog-transactions\"\n    },\n    {\n      \"\
    asDropdown\": false,\n      \"icon\": \"dashboard\",\n      \"includeVars\": true,\n      \"keepTime\": true,\n      \"\
    tags\": [],\n      \"targetBlank\": false,\n      \"title\": \"Broker\",\n      \"tooltip\": \"\",\n      \"type\": \"\
    link\",\n      \"url\": \"/d/oncelog-broker\"\n    }\n  ],\n  \"liveNow\": false,\n  \"panels\": [\n    {\n      \"collapsed\"\
    : false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 0\n      },\n\
    \      \"id\": 1,\n      \"panels\": [],\n      \"title\": \"At a glance\",\n      \"type\": \"row\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Consumer groups that have members.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n\
    \            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n  \
    \        \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n         \
    \       \"color\": \"blue\",\n                \"value\": null\n              }\n            ]\n          },\n        \
    \  \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n   \
    \     \"w\": 4,\n        \"x\": 0,\n        \"y\": 1\n      },\n      \"id\": 2,\n      \"options\": {\n        \"colorMode\"\
    : \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\"\
    ,\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n         \
    \   \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\"\
    : false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n \
    \         \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n         \
    \ },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_groups{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \",state=~\\\"stable|preparing_rebalance|completing_rebalance\\\"})\",\n          \"format\": \"time_series\",\n     \
    \     \"instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"\
    A\"\n        }\n      ],\n      \"title\": \"Active groups\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Members\
    \ of all consumer groups.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"\
    mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\"\
    : 4,\n        \"y\": 1\n      },\n      \"id\": 3,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"\
    graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(oncelog_group_members{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n    \
    \      \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n        \
    \  \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Members\",\n      \"type\": \"\
    stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n\
    \      },\n      \"description\": \"Groups that are distributing their partitions at this moment. Their members may not\
    \ read meanwhile.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\"\
    : \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 1\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n   \
    \     \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 8,\n   \
    \     \"y\": 1\n      },\n      \"id\": 4,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(oncelog_groups{job=~\\\"$job\\\",instance=~\\\"$instance\\\",state=~\\\"preparing_rebalance|completing_rebalance\\\
    \"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Rebalancing groups\"\
    ,\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Records that the slowest group has still to read, without those\
    \ that open transactions block.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n      \
    \      \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n        \
    \  \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n               \
    \ \"color\": \"blue\",\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\"\
    : \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\":\
    \ 4,\n        \"x\": 12,\n        \"y\": 1\n      },\n      \"id\": 5,\n      \"options\": {\n        \"colorMode\": \"\
    value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n \
    \       \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"\
    lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\"\
    : false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n \
    \         \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n         \
    \ },\n          \"editorMode\": \"code\",\n          \"expr\": \"max(sum by (group) (oncelog_group_lag_records{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",group=~\\\"$group\\\",to=\\\"last_stable_offset\\\"}))\",\n          \"format\"\
    : \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n\
    \          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Largest lag\",\n      \"type\": \"stat\"\n    },\n\
    \    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n   \
    \   \"description\": \"Records that groups cannot read with read_committed yet because a transaction is open; all groups\
    \ together.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\
    \n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n          \
    \  \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\",\n        \
    \        \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n  \
    \      \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 16,\n \
    \       \"y\": 1\n      },\n      \"id\": 6,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"clamp_min(sum (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \",group=~\\\"$group\\\",to=\\\"watermark\\\"}) - sum (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \",group=~\\\"$group\\\",to=\\\"last_stable_offset\\\"}), 0)\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n \
    \       }\n      ],\n      \"title\": \"Blocked by transactions\",\n      \"type\": \"stat\"\n    },\n    {\n      \"\
    datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Partitions a second for which a read_committed fetch returned nothing although there are newer records: a transaction\
    \ is open before them.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\"\
    : \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\"\
    : 20,\n        \"y\": 1\n      },\n      \"id\": 7,\n      \"options\": {\n        \"colorMode\": \"value\",\n       \
    \ \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(rate(oncelog_read_committed_fetches_held_total{job=~\\\"$job\\\",instance=~\\\"\
    $instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n       \
    \   \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n     \
    \ \"title\": \"Blocked fetches\",\n      \"type\": \"stat\"\n    },\n    {\n      \"collapsed\": false,\n      \"gridPos\"\
    : {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 5\n      },\n      \"id\": 8,\n      \"\
    panels\": [],\n      \"title\": \"Lag\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"\
    type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Records that a read_committed\
    \ consumer could read and has not read yet: the lag that the group itself causes. Commit and abort markers count as records,\
    \ so a group that has read everything may show 1 per partition for a moment. The ten groups with most.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 6\n      },\n\
    \      \"id\": 9,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ sum by (group) (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\"$instance\\\",group=~\\\"$group\\\",to=\\\"\
    last_stable_offset\\\"}))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{group}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Lag\
    \ to the last stable offset\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"All records that the group has\
    \ not read yet, including those that open transactions block. The ten groups with most.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"\
    custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 6\n      },\n\
    \      \"id\": 10,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ sum by (group) (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\"$instance\\\",group=~\\\"$group\\\",to=\\\"\
    watermark\\\"}))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{group}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Lag\
    \ to the end of the log\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\":\
    \ \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Records that no read_committed\
    \ consumer can read yet. If this grows, the cause is a transaction, not the consumers: see the Transactions dashboard.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 16,\n        \"y\": 6\n      },\n      \"id\": 11,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"topk(10, clamp_min(sum by (group) (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\",group=~\\\"$group\\\",to=\\\"watermark\\\"}) - sum by (group) (oncelog_group_lag_records{job=~\\\"$job\\\
    \",instance=~\\\"$instance\\\",group=~\\\"$group\\\",to=\\\"last_stable_offset\\\"}), 0))\",\n          \"format\": \"\
    time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{group}}\",\n          \"range\": true,\n\
    \          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Lag caused by open transactions\",\n      \"type\"\
    : \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Records that each group could read now and has not read yet. The ten groups with\
    \ most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\
    \n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 12,\n        \"\
    x\": 0,\n        \"y\": 14\n      },\n      \"id\": 12,\n      \"options\": {\n        \"displayMode\": \"basic\",\n \
    \       \"legend\": {\n          \"calcs\": [],\n          \"displayMode\": \"list\",\n          \"placement\": \"bottom\"\
    ,\n          \"showLegend\": false\n        },\n        \"maxVizHeight\": 32,\n        \"minVizHeight\": 12,\n       \
    \ \"minVizWidth\": 8,\n        \"namePlacement\": \"left\",\n        \"orientation\": \"horizontal\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showUnfilled\": true,\n        \"sizing\": \"manual\",\n        \"valueMode\": \"color\"\
    \n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n    \
    \        \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ sum by (group) (oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\"$instance\\\",group=~\\\"$group\\\",to=\\\"\
    last_stable_offset\\\"}))\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\"\
    : \"{{group}}\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Groups\
    \ with the largest lag\",\n      \"type\": \"bargauge\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"\
    prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Offset commits a second: by the\
    \ consumer itself (OffsetCommit), or as part of a transaction (TxnOffsetCommit).\",\n      \"fieldConfig\": {\n      \
    \  \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\"\
    : {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"reqps\"\n        },\n        \"overrides\": []\n \
    \     },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 14\n      },\n\
    \      \"id\": 13,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (api) (rate(oncelog_requests_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=~\\\"OffsetCommit|TxnOffsetCommit\\\
    \"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{api}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Offset\
    \ commits\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Offsets committed in a transaction that is still\
    \ open. They take effect when it commits.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\":\
    \ {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 14\n      },\n      \"id\": 14,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_pending_transactional_offset_commits{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"offsets\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Offsets in open transactions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\"\
    : false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 22\n      },\n\
    \      \"id\": 15,\n      \"panels\": [],\n      \"title\": \"Groups\",\n      \"type\": \"row\"\n    },\n    {\n    \
    \  \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"empty: the group has committed offsets, but no members.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n  \
    \        \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"\
    drawStyle\": \"line\",\n            \"fillOpacity\": 30,\n            \"lineInterpolation\": \"linear\",\n           \
    \ \"lineWidth\": 1,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\"\
    : {\n              \"group\": \"A\",\n              \"mode\": \"normal\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 23\n      },\n      \"id\": 16,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (state) (oncelog_groups{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{state}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Groups by state\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n     \
    \   \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Members of all consumer\
    \ groups.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\"\
    : 6,\n        \"y\": 23\n      },\n      \"id\": 17,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (instance) (oncelog_group_members{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Members by broker\"\
    ,\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n       \
    \ \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Requests a second of group members. Constant JoinGroup\
    \ requests mean that a group keeps rebalancing: its members are too slow to poll, or crash.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"reqps\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 23\n      },\n\
    \      \"id\": 18,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (api) (rate(oncelog_requests_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=~\\\"JoinGroup|SyncGroup|LeaveGroup|Heartbeat\\\
    \"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{api}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Group\
    \ membership requests\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"\
    prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Groups that have committed offsets\
    \ but have no members, and have committed nothing in the last ten minutes: their application is stopped, or they are abandoned.\
    \ Their lag raises no alert.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n         \
    \   \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n     \
    \       \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n         \
    \   \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"group\"\
    : \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\"\
    : \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"\
    N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n\
    \                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n          },\n\
    \          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\":\
    \ 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 23\n      },\n      \"id\": 19,\n      \"options\": {\n  \
    \      \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n      \
    \    \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n \
    \       \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_group_active{job=~\\\"$job\\\"\
    ,instance=~\\\"$instance\\\",group=~\\\"$group\\\",group!=\\\"(other)\\\"} == bool 0) or vector(0)\",\n          \"format\"\
    : \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"not active\",\n          \"range\": true,\n\
    \          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Groups without active consumers\",\n      \"type\"\
    : \"timeseries\"\n    },\n    {\n      \"collapsed\": false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\":\
    \ 24,\n        \"x\": 0,\n        \"y\": 31\n      },\n      \"id\": 20,\n      \"panels\": [],\n      \"title\": \"Fetching\"\
    ,\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Bytes a second sent to consumers. The ten topics with most.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"Bps\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 0,\n        \"y\": 32\n      },\n      \"id\": 21,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"topk(10, sum by (topic) (rate(oncelog_fetched_bytes_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n       \
    \ }\n      ],\n      \"title\": \"Bytes read by topic\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Records\
    \ that are written but cannot be read with read_committed yet. Worst partition of each topic; the ten topics with most.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 8,\n        \"y\": 32\n      },\n      \"id\": 22,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"topk(10, max by (topic) (oncelog_partition_lso_lag_records{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\",topic=~\\\"$topic\\\"}))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Records blocked by open transactions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Partitions\
    \ a second for which a read_committed fetch returned nothing because of an open transaction; and aborted transactions\
    \ a second that consumers were told to skip.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\"\
    : {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 32\n      },\n      \"id\": 23,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_read_committed_fetches_held_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"blocked fetches\",\n          \"range\": true,\n          \"refId\": \"A\"\n \
    \       },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_aborted_ranges_sent_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"aborted transactions skipped\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        }\n      ],\n      \"title\": \"Blocked fetches, and aborted transactions skipped\",\n      \"type\"\
    : \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Includes waiting for new records.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 40\n      },\n      \"id\": 24,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",api=\\\"Fetch\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\": {\n\
    \            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_request_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",api=\\\"Fetch\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        }\n      ],\n      \"title\": \"Fetch latency\",\n      \"type\": \"timeseries\"\n    },\n    {\n   \
    \   \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Consumers whose fetch requests only name the partitions that changed (KIP-227).\",\n      \"fieldConfig\": {\n   \
    \     \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\"\
    : {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n \
    \     },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 40\n      },\n\
    \      \"id\": 25,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_fetch_sessions{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"sessions\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Fetch sessions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n      \
    \  \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Fetch sessions a\
    \ second closed to make room for others. Their consumers go on with a full request, which only costs time.\",\n      \"\
    fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n       \
    \   },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"\
    lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"\
    spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n\
    \            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n  \
    \        \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n    \
    \        \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\",\n \
    \               \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n\
    \        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n\
    \        \"y\": 40\n      },\n      \"id\": 26,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n\
    \            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"\
    placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\"\
    ,\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n \
    \           \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(rate(oncelog_fetch_sessions_evicted_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"evicted\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Fetch\
    \ sessions evicted\",\n      \"type\": \"timeseries\"\n    }\n  ],\n  \"refresh\": \"10s\",\n  \"schemaVersion\": 39,\n\
    \  \"tags\": [\n    \"oncelog\",\n    \"kafka\"\n  ],\n  \"templating\": {\n    \"list\": [\n      {\n        \"current\"\
    : {\n          \"selected\": false,\n          \"text\": \"default\",\n          \"value\": \"default\"\n        },\n\
    \        \"hide\": 0,\n        \"includeAll\": false,\n        \"label\": \"Data source\",\n        \"multi\": false,\n\
    \        \"name\": \"datasource\",\n        \"options\": [],\n        \"query\": \"prometheus\",\n        \"refresh\"\
    : 1,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"type\": \"datasource\"\n      },\n      {\n\
    \        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"text\": [\n       \
    \     \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n        \"datasource\"\
    : {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n        \"definition\": \"\
    label_values(oncelog_build_info, job)\",\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\": \"Job\"\
    ,\n        \"multi\": true,\n        \"name\": \"job\",\n        \"options\": [],\n        \"query\": {\n          \"\
    qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info, job)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\
    \n        },\n        \"refresh\": 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n\
    \        \"type\": \"query\"\n      },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\"\
    : true,\n          \"text\": [\n            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n  \
    \        ]\n        },\n        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\
    \n        },\n        \"definition\": \"label_values(oncelog_build_info{job=~\\\"$job\\\"}, instance)\",\n        \"hide\"\
    : 0,\n        \"includeAll\": true,\n        \"label\": \"Instance\",\n        \"multi\": true,\n        \"name\": \"\
    instance\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info{job=~\\\
    \"$job\\\"}, instance)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"\
    refresh\": 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\
    \n      },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"\
    text\": [\n            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n\
    \        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n  \
    \      \"definition\": \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\"\
    ,\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\": \"Topic\",\n        \"multi\": true,\n    \
    \    \"name\": \"topic\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\"\
    : \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\",\n          \"\
    refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"refresh\": 2,\n        \"regex\": \"\"\
    ,\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\n      },\n      {\n        \"allValue\"\
    : \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"text\": [\n            \"All\"\n       \
    \   ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n        \"datasource\": {\n         \
    \ \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n        \"definition\": \"label_values(oncelog_group_lag_records{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}, group)\",\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\"\
    : \"Group\",\n        \"multi\": true,\n        \"name\": \"group\",\n        \"options\": [],\n        \"query\": {\n\
    \          \"qryType\": 1,\n          \"query\": \"label_values(oncelog_group_lag_records{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}, group)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n      \
    \  \"refresh\": 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\"\
    : \"query\"\n      }\n    ]\n  },\n  \"time\": {\n    \"from\": \"now-30m\",\n    \"to\": \"now\"\n  },\n  \"timepicker\"\
    : {},\n  \"timezone\": \"\",\n  \"title\": \"oncelog / Consumers\",\n  \"uid\": \"oncelog-consumers\",\n  \"version\"\
    : 1,\n  \"weekStart\": \"\"\n}"
---
apiVersion: grafana.integreatly.org/v1beta1
kind: GrafanaDashboard
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-transactions
  namespace: monitoring
spec:
  allowCrossNamespaceImport: true
  folder: oncelog
  instanceSelector:
    matchLabels:
      dashboards: grafana
  json: "{\n  \"annotations\": {\n    \"list\": [\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\"\
    ,\n          \"uid\": \"${datasource}\"\n        },\n        \"enable\": true,\n        \"expr\": \"oncelog_start_time_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"} * 1000\",\n        \"hide\": false,\n        \"iconColor\": \"blue\",\n      \
    \  \"name\": \"Starts\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Broker started\",\n        \"useValueForTime\"\
    : true\n      },\n      {\n        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\
    \n        },\n        \"enable\": true,\n        \"expr\": \"changes(oncelog_operator_actions_total{job=~\\\"$job\\\"\
    ,instance=~\\\"$instance\\\"}[$__rate_interval]) > 0\",\n        \"hide\": false,\n        \"iconColor\": \"red\",\n \
    \       \"name\": \"Operators\",\n        \"step\": \"10s\",\n        \"titleFormat\": \"Operator: {{action}}\",\n   \
    \     \"useValueForTime\": false\n      }\n    ]\n  },\n  \"description\": \"Exactly-once transactions: their health,\
    \ what blocks consumers, how long commits take, and which producers were fenced.\",\n  \"editable\": false,\n  \"fiscalYearStartMonth\"\
    : 0,\n  \"graphTooltip\": 1,\n  \"links\": [\n    {\n      \"asDropdown\": false,\n      \"icon\": \"dashboard\",\n  \
    \    \"includeVars\": true,\n      \"keepTime\": true,\n      \"tags\": [],\n      \"targetBlank\": false,\n      \"title\"\
    : \"Broker\",\n      \"tooltip\": \"\",\n      \"type\": \"link\",\n      \"url\": \"/d/oncelog-broker\"\n    },\n   \
    \ {\n      \"asDropdown\": false,\n      \"icon\": \"dashboard\",\n      \"includeVars\": true,\n      \"keepTime\": true,\n\
    \      \"tags\": [],\n      \"targetBlank\": false,\n      \"title\": \"Consumers\",\n      \"tooltip\": \"\",\n     \
    \ \"type\": \"link\",\n      \"url\": \"/d/oncelog-consumers\"\n    }\n  ],\n  \"liveNow\": false,\n  \"panels\": [\n\
    \    {\n      \"collapsed\": false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n\
    \        \"y\": 0\n      },\n      \"id\": 1,\n      \"panels\": [],\n      \"title\": \"Are transactions healthy?\",\n\
    \      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\":\
    \ \"${datasource}\"\n      },\n      \"description\": \"Transactions that have started and are neither committed nor aborted\
    \ yet. A steady number is normal, one that only grows is not.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n\
    \          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"\
    noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n    \
    \          {\n                \"color\": \"blue\",\n                \"value\": null\n              }\n            ]\n\
    \          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 4,\n        \"w\": 4,\n        \"x\": 0,\n        \"y\": 1\n      },\n      \"id\": 2,\n      \"options\"\
    : {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n       \
    \ \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n      \
    \    \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n\
    \        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n  \
    \    },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n       \
    \     \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_transactions{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",state=\\\"ongoing\\\"})\",\n          \"format\": \"time_series\",\n          \"\
    instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n \
    \       }\n      ],\n      \"title\": \"Open transactions\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Its age,\
    \ as a share of the longest timeout allowed (transactions.max_timeout_ms). At 100 % at the latest, the broker aborts it.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"decimals\": 1,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 0.5\n              },\n              {\n                \"color\": \"red\",\n                \"\
    value\": 0.8\n              }\n            ]\n          },\n          \"unit\": \"percentunit\"\n        },\n        \"\
    overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 4,\n        \"y\"\
    : 1\n      },\n      \"id\": 3,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\"\
    ,\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\"\
    ,\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\"\
    : \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\"\
    ,\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"\
    type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n \
    \         \"expr\": \"max(oncelog_transaction_open_age_seconds_max{job=~\\\"$job\\\",instance=~\\\"$instance\\\"} / oncelog_transaction_max_timeout_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Oldest open transaction\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n   \
    \     \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Partitions whose\
    \ newest records cannot be read with read_committed yet, because a transaction is open there.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"\
    mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n \
    \           \"steps\": [\n              {\n                \"color\": \"blue\",\n                \"value\": null\n   \
    \           }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n   \
    \   },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 8,\n        \"y\": 1\n      },\n  \
    \    \"id\": 4,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"\
    justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n    \
    \    \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\
    \",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n\
    \        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"\
    type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n \
    \         \"expr\": \"sum(oncelog_partitions_held_back{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"\
    format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n          \"range\"\
    : true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Blocked partitions\",\n      \"type\": \"\
    stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n\
    \      },\n      \"description\": \"Markers of committed or aborted transactions that are not written yet. A few for a\
    \ moment are normal.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\"\
    : \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 100\n              },\n              {\n                \"color\": \"red\",\n                \"\
    value\": 1000\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\"\
    : []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 12,\n        \"y\": 1\n   \
    \   },\n      \"id\": 5,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n\
    \        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\"\
    ,\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\"\
    : \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\"\
    ,\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"\
    type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n \
    \         \"expr\": \"sum(oncelog_transaction_markers_pending{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n   \
    \       \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n       \
    \   \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Pending markers\",\n      \"\
    type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Producers that were shut out because another one uses their transactional.id, or\
    \ because their transaction timed out. Many mean that two running producers share an id.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"decimals\"\
    : 1,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\"\
    : \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"\
    value\": null\n              },\n              {\n                \"color\": \"yellow\",\n                \"value\": 10\n\
    \              },\n              {\n                \"color\": \"red\",\n                \"value\": 60\n             \
    \ }\n            ]\n          },\n          \"unit\": \"opm\"\n        },\n        \"overrides\": []\n      },\n     \
    \ \"gridPos\": {\n        \"h\": 4,\n        \"w\": 4,\n        \"x\": 16,\n        \"y\": 1\n      },\n      \"id\":\
    \ 6,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\"\
    : \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"60 * sum(rate(oncelog_fencing_events_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n\
    \      ],\n      \"title\": \"Producers fenced per minute\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Share of\
    \ the finished transactions that were committed.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\"\
    : {\n            \"mode\": \"thresholds\"\n          },\n          \"decimals\": 1,\n          \"mappings\": [\n     \
    \       {\n              \"options\": {\n                \"match\": \"nan\",\n                \"result\": {\n        \
    \          \"color\": \"text\",\n                  \"index\": 0,\n                  \"text\": \"none ended\"\n       \
    \         }\n              },\n              \"type\": \"special\"\n            }\n          ],\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"red\",\n                \"value\": null\n              },\n              {\n       \
    \         \"color\": \"yellow\",\n                \"value\": 0.8\n              },\n              {\n                \"\
    color\": \"green\",\n                \"value\": 0.95\n              }\n            ]\n          },\n          \"unit\"\
    : \"percentunit\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"\
    w\": 4,\n        \"x\": 20,\n        \"y\": 1\n      },\n      \"id\": 7,\n      \"options\": {\n        \"colorMode\"\
    : \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\"\
    ,\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n         \
    \   \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\"\
    : false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n \
    \         \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n         \
    \ },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_transactions_completed_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",outcome=\\\"commit\\\"}[$__rate_interval])) / sum(rate(oncelog_transactions_completed_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n\
    \      ],\n      \"title\": \"Commit rate\",\n      \"type\": \"stat\"\n    },\n    {\n      \"collapsed\": false,\n \
    \     \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 5\n      },\n      \"id\"\
    : 8,\n      \"panels\": [],\n      \"title\": \"What blocks read_committed consumers?\",\n      \"type\": \"row\"\n  \
    \  },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n\
    \      \"description\": \"Records that are written but cannot be read with read_committed yet. Worst partition of each\
    \ topic; the ten topics with most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n   \
    \         \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n\
    \            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n    \
    \        \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 6\n      },\n      \"id\": 9,\n      \"options\": {\n  \
    \      \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n      \
    \    \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n \
    \       \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, max by (topic) (oncelog_partition_lso_lag_records{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}))\",\n          \"format\": \"time_series\",\n         \
    \ \"instant\": false,\n          \"legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"\
    A\"\n        }\n      ],\n      \"title\": \"Records blocked by open transactions\",\n      \"type\": \"timeseries\"\n\
    \    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n     \
    \ },\n      \"description\": \"How long an open transaction has been blocking read_committed consumers. Worst partition\
    \ of each topic; the ten topics with the longest time.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n       \
    \   \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n\
    \        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 6\n      },\n      \"id\": 10,\n      \"options\"\
    : {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n\
    \          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n       \
    \ },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n    \
    \  \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, max by (topic)\
    \ (oncelog_partition_lso_lag_seconds{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}))\",\n     \
    \     \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{topic}}\",\n      \
    \    \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Blocked for\",\n      \"type\"\
    : \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"How to find the transactional.id, the client and its address.\",\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 6\n      },\n      \"id\": 11,\n      \"\
    options\": {\n        \"code\": {\n          \"language\": \"plaintext\",\n          \"showLineNumbers\": false,\n   \
    \       \"showMiniMap\": false\n        },\n        \"content\": \"Transactional ids are not stored in metrics. Ask the\
    \ broker:\\n\\n```sh\\noncelog txn blocked          # partition, transactional id, client, age, time left\\noncelog txn\
    \ show ID          # one transaction, with all its partitions\\noncelog txn abort ID         # aborts it and fences its\
    \ producer\\n```\\n\\nThe same as JSON, from the admin port: `GET /v1/partitions/blocked`, `GET /v1/transactions`\\n([on\
    \ this machine](http://localhost:9644/v1/partitions/blocked)).\\n\",\n        \"mode\": \"markdown\"\n      },\n     \
    \ \"title\": \"Which transaction is it?\",\n      \"type\": \"text\"\n    },\n    {\n      \"datasource\": {\n       \
    \ \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"With the longest timeout\
    \ allowed (transactions.max_timeout_ms).\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n\
    \            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"s\"\n        },\n        \"overrides\": [\n          {\n            \"matcher\": {\n    \
    \          \"id\": \"byName\",\n              \"options\": \"longest allowed\"\n            },\n            \"properties\"\
    : [\n              {\n                \"id\": \"custom.lineStyle\",\n                \"value\": {\n                  \"\
    dash\": [\n                    8,\n                    6\n                  ],\n                  \"fill\": \"dash\"\n\
    \                }\n              },\n              {\n                \"id\": \"custom.fillOpacity\",\n             \
    \   \"value\": 0\n              },\n              {\n                \"id\": \"color\",\n                \"value\": {\n\
    \                  \"fixedColor\": \"red\",\n                  \"mode\": \"fixed\"\n                }\n              }\n\
    \            ]\n          }\n        ]\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n       \
    \ \"x\": 0,\n        \"y\": 14\n      },\n      \"id\": 12,\n      \"options\": {\n        \"legend\": {\n          \"\
    calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n \
    \         \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"\
    mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"max by (instance) (oncelog_transaction_open_age_seconds_max{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{instance}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"max(oncelog_transaction_max_timeout_seconds{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"longest\
    \ allowed\",\n          \"range\": true,\n          \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"Age of the\
    \ oldest open transaction\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Overdue: partitions with a transaction\
    \ that is open for longer than any timeout allows. The broker should have aborted it; a single one needs attention.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 8,\n        \"y\": 14\n      },\n      \"id\": 13,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(oncelog_partitions_held_back{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"blocked\",\n \
    \         \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n          \"datasource\": {\n         \
    \   \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\"\
    ,\n          \"expr\": \"sum(oncelog_partitions_with_late_transactions{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"overdue\",\n \
    \         \"range\": true,\n          \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"Blocked partitions, and\
    \ overdue transactions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"\
    prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"How long ago it started; 0 when\
    \ none is open. It differs from the age only if the system clock was changed.\",\n      \"fieldConfig\": {\n        \"\
    defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\":\
    \ {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n     \
    \ },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 14\n      },\n  \
    \    \"id\": 14,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max\
    \ by (instance) ((time() - oncelog_transaction_oldest_open_start_timestamp_seconds{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"}) * (oncelog_transaction_oldest_open_start_timestamp_seconds{job=~\\\"$job\\\",instance=~\\\"$instance\\\"} > bool\
    \ 0))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{instance}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Oldest open transaction\
    \ by the wall clock\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\": false,\n      \"gridPos\"\
    : {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 22\n      },\n      \"id\": 15,\n      \"\
    panels\": [],\n      \"title\": \"Where does a commit spend its time?\",\n      \"type\": \"row\"\n    },\n    {\n   \
    \   \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"From the first partition added to the last marker written, including the work of the application.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n    \
    \  },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 23\n      },\n  \
    \    \"id\": 16,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (le) (rate(oncelog_transaction_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",outcome=\\\
    \"commit\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n       \
    \   \"legendFormat\": \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n      \
    \    \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n\
    \          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_transaction_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",outcome=\\\"commit\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        },\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.999,\
    \ sum by (le) (rate(oncelog_transaction_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",outcome=\\\
    \"commit\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n       \
    \   \"legendFormat\": \"p99.9\",\n          \"range\": true,\n          \"refId\": \"C\"\n        }\n      ],\n      \"\
    title\": \"Duration of committed transactions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"prepare:\
    \ until the commit or abort is written. markers: until it is on disk with its markers, and the client is answered. complete:\
    \ zero unless a marker is still pending after that.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"\
    color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 30,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 1,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"normal\"\n            },\n            \"thresholdsStyle\": {\n  \
    \            \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n    \
    \      \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 23\n      },\n      \"id\": 17,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (phase) (rate(oncelog_transaction_commit_phase_seconds_sum{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])) / sum by (phase) (rate(oncelog_transaction_commit_phase_seconds_count{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{phase}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n       \
    \ }\n      ],\n      \"title\": \"Commit and abort phases, average\",\n      \"type\": \"timeseries\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"One in a hundred commits and aborts takes longer than this in the phase.\",\n      \"fieldConfig\": {\n        \"\
    defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\":\
    \ {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n     \
    \ },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 23\n      },\n  \
    \    \"id\": 18,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99,\
    \ sum by (phase, le) (rate(oncelog_transaction_commit_phase_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{phase}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Commit\
    \ and abort phases, 99th percentile\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n     \
    \   \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Commit and abort\
    \ markers written a second, and attempts that failed. Failed ones are repeated until they succeed.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n  \
    \    },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 31\n      },\n\
    \      \"id\": 19,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (type, result) (rate(oncelog_transaction_marker_writes_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{type}} {{result}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Marker writes\",\n\
    \      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"Failed attempts a second, by cause. Transactions stay committed\
    \ or aborted, but read_committed consumers of the partition are blocked.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 4,\n        \"x\": 8,\n        \"y\": 31\n      },\n      \"id\": 20,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (error) (rate(oncelog_transaction_marker_write_retries_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{error}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n       \
    \ }\n      ],\n      \"title\": \"Failed marker writes\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Markers\
    \ of committed or aborted transactions that are not written yet.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n\
    \          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n          \
    \  \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n       \
    \     \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\"\
    : {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 31\n      },\n      \"id\": 21,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_transaction_markers_pending{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"waiting\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Pending markers over time\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"How long\
    \ the oldest pending marker has been waiting. Until it is written, the commit or abort is not visible to consumers.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"area\"\n            }\n    \
    \      },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n      \
    \          \"value\": 10\n              },\n              {\n                \"color\": \"red\",\n                \"value\"\
    : 60\n              }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 31\n      },\n\
    \      \"id\": 22,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max(oncelog_transaction_marker_oldest_pending_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"oldest\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Oldest pending marker\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\": false,\n\
    \      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 39\n      },\n      \"\
    id\": 23,\n      \"panels\": [],\n      \"title\": \"How do transactions end?\",\n      \"type\": \"row\"\n    },\n  \
    \  {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n     \
    \ \"description\": \"Commits, and aborts by reason: the client asked for it, the transaction timed out, a new producer\
    \ took over its transactional.id (fenced), an operator aborted it (admin), or a start of the broker found it open (failover).\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 30,\n    \
    \        \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 1,\n            \"showPoints\": \"never\",\n \
    \           \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"normal\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n   \
    \       },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 0,\n        \"y\": 40\n      },\n      \"id\": 24,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(rate(oncelog_transactions_completed_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \",outcome=\\\"commit\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n\
    \          \"legendFormat\": \"commit\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n       \
    \ {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n    \
    \      },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (reason) (rate(oncelog_transactions_completed_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",outcome=\\\"abort\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"abort, {{reason}}\",\n          \"range\": true,\n   \
    \       \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"Finished transactions\",\n      \"type\": \"timeseries\"\
    \n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n    \
    \  },\n      \"description\": \"Many in prepare_commit or prepare_abort mean that markers cannot be written.\",\n    \
    \  \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n  \
    \        },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 30,\n       \
    \     \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 1,\n            \"showPoints\": \"never\",\n    \
    \        \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\":\
    \ \"normal\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n   \
    \       },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 8,\n        \"y\": 40\n      },\n      \"id\": 25,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (state) (oncelog_transactions{job=~\\\"$job\\\",instance=~\\\"$instance\\\"\
    })\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{state}}\"\
    ,\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Transactional ids by\
    \ state\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n\
    \        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Requests a second of transactional producers,\
    \ by type.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"reqps\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\"\
    : 16,\n        \"y\": 40\n      },\n      \"id\": 26,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (api) (rate(oncelog_requests_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \",api=~\\\"InitProducerId|AddPartitionsToTxn|AddOffsetsToTxn|TxnOffsetCommit|EndTxn\\\"}[$__rate_interval]))\",\n   \
    \       \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{api}}\",\n      \
    \    \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Transaction requests\",\n \
    \     \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"Share of the bytes written to a topic that belong to aborted\
    \ transactions. The ten topics with most.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\":\
    \ {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"percentunit\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n  \
    \      \"h\": 8,\n        \"w\": 8,\n        \"x\": 0,\n        \"y\": 48\n      },\n      \"id\": 27,\n      \"options\"\
    : {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n\
    \          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n       \
    \ },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n    \
    \  \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10, sum by (topic)\
    \ (rate(oncelog_aborted_bytes_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\"}[$__rate_interval]))\
    \ / (sum by (topic) (rate(oncelog_produced_bytes_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\
    \"}[$__rate_interval])) > 0))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"\
    legendFormat\": \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"\
    title\": \"Share of bytes aborted\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n       \
    \ \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Batches a second whose\
    \ transaction was aborted. They take disk space, and read_committed consumers skip them.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"\
    custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n  \
    \    },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 8,\n        \"y\": 48\n      },\n\
    \      \"id\": 28,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"topk(10,\
    \ sum by (topic) (rate(oncelog_aborted_batches_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\",topic=~\\\"$topic\\\
    \"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\"\
    : \"{{topic}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Aborted\
    \ batches\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"From the first partition added to the last marker\
    \ written. Transactions that timed out show the length of their timeout.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 8,\n        \"x\": 16,\n        \"y\": 48\n      },\n      \"id\": 29,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (le) (rate(oncelog_transaction_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",outcome=\\\
    \"abort\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n        \
    \  \"legendFormat\": \"p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n       \
    \   \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n \
    \         \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (le) (rate(oncelog_transaction_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",outcome=\\\"abort\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"p99\",\n          \"range\": true,\n          \"refId\"\
    : \"B\"\n        }\n      ],\n      \"title\": \"Duration of aborted transactions\",\n      \"type\": \"timeseries\"\n\
    \    },\n    {\n      \"collapsed\": false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\"\
    : 0,\n        \"y\": 56\n      },\n      \"id\": 30,\n      \"panels\": [],\n      \"title\": \"Fencing and duplicates\"\
    ,\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Producers fenced a second. init_producer_id: a new producer with\
    \ the same transactional.id started while a transaction was open. stale_epoch: the old producer came back and was refused.\
    \ timeout_bump: the transaction timed out.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\"\
    : {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 57\n      },\n      \"id\": 31,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (reason) (rate(oncelog_fencing_events_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"{{reason}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n      \
    \  }\n      ],\n      \"title\": \"Producers fenced by reason\",\n      \"type\": \"timeseries\"\n    },\n    {\n    \
    \  \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Times a second that a client starts to use the transactional.id of another one. connected: the previous client is\
    \ still running, so two use the same id. gone: it had left or timed out. same: a client came back after a restart.\",\n\
    \      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n\
    \          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n      \
    \      \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n   \
    \         \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\"\
    : 6,\n        \"y\": 57\n      },\n      \"id\": 32,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (previous) (rate(oncelog_transactional_id_takeovers_total{job=~\\\"$job\\\"\
    ,instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n\
    \          \"legendFormat\": \"{{previous}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n  \
    \    ],\n      \"title\": \"Transactional ids taken over\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Batches\
    \ a second refused because of their sequence number, producer epoch or transaction state.\",\n      \"fieldConfig\": {\n\
    \        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"\
    custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n  \
    \    },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 57\n      },\n\
    \      \"id\": 33,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum\
    \ by (error) (rate(oncelog_producer_sequence_errors_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"{{error}}\",\n\
    \          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Batches refused\",\n\
    \      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"\
    uid\": \"${datasource}\"\n      },\n      \"description\": \"Transactional offset commits a second that do not say which\
    \ generation of the consumer group they belong to. A paused instance can then overwrite newer offsets, and records are\
    \ processed twice. The log names the groups.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\"\
    : {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\": \"line\"\
    ,\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n  \
    \          \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n              \"\
    group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"\
    mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              }\n            ]\n        \
    \  },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"\
    h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 57\n      },\n      \"id\": 34,\n      \"options\": {\n\
    \        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n          ],\n    \
    \      \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n\
    \        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\"\
    : [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_unguarded_transactional_offset_commits_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"commits\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n\
    \      ],\n      \"title\": \"Offset commits without group generation\",\n      \"type\": \"timeseries\"\n    },\n   \
    \ {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"\
    description\": \"Batches that producers sent again in the range shown, and that were not stored a second time.\",\n  \
    \    \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n     \
    \     },\n          \"decimals\": 0,\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\"\
    : 0,\n        \"y\": 65\n      },\n      \"id\": 35,\n      \"options\": {\n        \"colorMode\": \"value\",\n      \
    \  \"graphMode\": \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(increase(oncelog_producer_duplicate_batches_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__range]))\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\"\
    : \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Duplicate\
    \ batches dropped\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\"\
    ,\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Transactional ids with fewer than 1000 producer\
    \ epochs left. They get a new producer id by themselves.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n     \
    \     \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\"\
    : \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n             \
    \ {\n                \"color\": \"green\",\n                \"value\": null\n              },\n              {\n     \
    \           \"color\": \"yellow\",\n                \"value\": 1\n              }\n            ]\n          },\n     \
    \     \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n\
    \        \"w\": 6,\n        \"x\": 6,\n        \"y\": 65\n      },\n      \"id\": 36,\n      \"options\": {\n        \"\
    colorMode\": \"value\",\n        \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\"\
    : \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n\
    \            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n   \
    \     \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"\
    targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\
    \n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_producer_epochs_near_exhaustion{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"__auto\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Producer epochs nearly used up\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\":\
    \ {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Producers\
    \ whose sequence numbers partitions keep, counted once in each partition. Steady growth means that applications keep creating\
    \ new producers.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\":\
    \ \"thresholds\"\n          },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n    \
    \    },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\"\
    : 12,\n        \"y\": 65\n      },\n      \"id\": 37,\n      \"options\": {\n        \"colorMode\": \"value\",\n     \
    \   \"graphMode\": \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(oncelog_producer_ids{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n     \
    \     \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n         \
    \ \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Producers\",\n      \"type\":\
    \ \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\
    \n      },\n      \"description\": \"Ids that the broker knows. Unused ones are forgotten after transactions.id_expiration_ms.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"\
    mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"blue\",\n             \
    \   \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n       \
    \ \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 18,\n      \
    \  \"y\": 65\n      },\n      \"id\": 38,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\"\
    : \"area\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\"\
    : \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n   \
    \       \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"\
    textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(oncelog_transactional_ids{job=~\\\"$job\\\",instance=~\\\"$instance\\\"})\",\n\
    \          \"format\": \"time_series\",\n          \"instant\": false,\n          \"legendFormat\": \"__auto\",\n    \
    \      \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Transactional ids\",\n  \
    \    \"type\": \"stat\"\n    },\n    {\n      \"collapsed\": false,\n      \"gridPos\": {\n        \"h\": 1,\n       \
    \ \"w\": 24,\n        \"x\": 0,\n        \"y\": 69\n      },\n      \"id\": 39,\n      \"panels\": [],\n      \"title\"\
    : \"Consumers\",\n      \"type\": \"row\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n\
    \        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Partitions a second for which a read_committed\
    \ fetch returned nothing although there are newer records: a transaction is open before them.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n      \
    \    \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\"\
    : \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n\
    \            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n    \
    \        \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\"\
    : [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n  \
    \    },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 70\n      },\n\
    \      \"id\": 40,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_read_committed_fetches_held_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"fetches\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n\
    \      ],\n      \"title\": \"Blocked fetches\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Aborted\
    \ transactions a second that read_committed consumers were told to skip.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"ops\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 6,\n        \"y\": 70\n      },\n      \"id\": 41,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_aborted_ranges_sent_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\"\
    : false,\n          \"legendFormat\": \"transactions\",\n          \"range\": true,\n          \"refId\": \"A\"\n    \
    \    }\n      ],\n      \"title\": \"Aborted transactions skipped\",\n      \"type\": \"timeseries\"\n    },\n    {\n\
    \      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\"\
    : \"Records that groups have not read yet. last_stable_offset: only those that can be read with read_committed. watermark:\
    \ all. The difference is blocked by open transactions.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n       \
    \   \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n            \"drawStyle\"\
    : \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n            \"lineWidth\"\
    : 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"stacking\": {\n       \
    \       \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\": {\n    \
    \          \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n      \
    \    \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n\
    \              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n          \
    \  ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 70\n      },\n      \"id\": 42,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum by (to) (oncelog_group_lag_records{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"to {{to}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Lag of consumer groups\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\": {\n\
    \        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Offsets committed\
    \ in a transaction that is still open. They take effect when it commits.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 70\n      },\n      \"id\": 43,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_pending_transactional_offset_commits{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n \
    \         \"legendFormat\": \"offsets\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Offsets in open transactions\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"collapsed\"\
    : false,\n      \"gridPos\": {\n        \"h\": 1,\n        \"w\": 24,\n        \"x\": 0,\n        \"y\": 78\n      },\n\
    \      \"id\": 44,\n      \"panels\": [],\n      \"title\": \"Transaction coordinator\",\n      \"type\": \"row\"\n  \
    \  },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n\
    \      \"description\": \"Whether the transaction coordinator can serve clients.\",\n      \"fieldConfig\": {\n      \
    \  \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"mappings\"\
    : [\n            {\n              \"options\": {\n                \"0\": {\n                  \"color\": \"red\",\n  \
    \                \"index\": 0,\n                  \"text\": \"no\"\n                },\n                \"1\": {\n   \
    \               \"color\": \"green\",\n                  \"index\": 1,\n                  \"text\": \"yes\"\n        \
    \        }\n              },\n              \"type\": \"value\"\n            }\n          ],\n          \"noValue\": \"\
    N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n\
    \                \"color\": \"red\",\n                \"value\": null\n              },\n              {\n           \
    \     \"color\": \"green\",\n                \"value\": 1\n              }\n            ]\n          },\n          \"\
    unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"\
    w\": 6,\n        \"x\": 0,\n        \"y\": 79\n      },\n      \"id\": 45,\n      \"options\": {\n        \"colorMode\"\
    : \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\"\
    ,\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\": {\n          \"calcs\": [\n         \
    \   \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\": false\n        },\n        \"showPercentChange\"\
    : false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n \
    \         \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n         \
    \ },\n          \"editorMode\": \"code\",\n          \"expr\": \"min(oncelog_ready{job=~\\\"$job\\\",instance=~\\\"$instance\\\
    \"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\"\
    ,\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Coordinator ready\"\
    ,\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Time from starting the process until clients could connect.\"\
    ,\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n \
    \         },\n          \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"\
    mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\",\n            \
    \    \"value\": null\n              },\n              {\n                \"color\": \"yellow\",\n                \"value\"\
    : 10\n              },\n              {\n                \"color\": \"red\",\n                \"value\": 30\n        \
    \      }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n  \
    \    \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 6,\n        \"y\": 79\n      },\n      \"id\"\
    : 46,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\"\
    : \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"max(oncelog_start_duration_seconds{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n  \
    \        \"legendFormat\": \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Last start took\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\"\
    : \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Internal consistency checks\
    \ that failed since the process started. Anything but 0 is a bug in oncelog: please report it.\",\n      \"fieldConfig\"\
    : {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"\
    mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n \
    \           \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n  \
    \            },\n              {\n                \"color\": \"red\",\n                \"value\": 1\n              }\n\
    \            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n      },\n      \"\
    gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 12,\n        \"y\": 79\n      },\n      \"id\": 47,\n\
    \      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n        \"justifyMode\": \"\
    auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n        \"reduceOptions\"\
    : {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\": \"\",\n          \"values\"\
    : false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\",\n        \"wideLayout\": true\n\
    \      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n     \
    \       \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(oncelog_invariant_violations_total{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"})\",\n          \"format\": \"time_series\",\n          \"instant\": true,\n  \
    \        \"legendFormat\": \"__auto\",\n          \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Failed consistency checks\",\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n \
    \       \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Transactions\
    \ aborted and producers fenced through the admin port, in the range shown.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"thresholds\"\n          },\n          \"decimals\": 0,\n        \
    \  \"mappings\": [],\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\"\
    ,\n            \"steps\": [\n              {\n                \"color\": \"blue\",\n                \"value\": null\n\
    \              }\n            ]\n          },\n          \"unit\": \"short\"\n        },\n        \"overrides\": []\n\
    \      },\n      \"gridPos\": {\n        \"h\": 4,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 79\n      },\n\
    \      \"id\": 48,\n      \"options\": {\n        \"colorMode\": \"value\",\n        \"graphMode\": \"none\",\n      \
    \  \"justifyMode\": \"auto\",\n        \"orientation\": \"auto\",\n        \"percentChangeColorMode\": \"standard\",\n\
    \        \"reduceOptions\": {\n          \"calcs\": [\n            \"lastNotNull\"\n          ],\n          \"fields\"\
    : \"\",\n          \"values\": false\n        },\n        \"showPercentChange\": false,\n        \"textMode\": \"auto\"\
    ,\n        \"wideLayout\": true\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"\
    type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n \
    \         \"expr\": \"sum(increase(oncelog_operator_actions_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}[$__range]))\"\
    ,\n          \"format\": \"time_series\",\n          \"instant\": true,\n          \"legendFormat\": \"__auto\",\n   \
    \       \"range\": false,\n          \"refId\": \"A\"\n        }\n      ],\n      \"title\": \"Aborted or fenced by operators\"\
    ,\n      \"type\": \"stat\"\n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\"\
    : \"${datasource}\"\n      },\n      \"description\": \"Duration of one fsync of the journal and of meta.db (ledger).\
    \ A commit waits for the journal, or for meta.db if there is no journal.\",\n      \"fieldConfig\": {\n        \"defaults\"\
    : {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\": {\n      \
    \      \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\",\n   \
    \         \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n            \"\
    stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"thresholdsStyle\"\
    : {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n          \"min\": 0,\n\
    \          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n            \"steps\"\
    : [\n              {\n                \"color\": \"green\",\n                \"value\": null\n              }\n      \
    \      ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n      },\n      \"gridPos\"\
    : {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 0,\n        \"y\": 83\n      },\n      \"id\": 49,\n      \"\
    options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n            \"max\"\n     \
    \     ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n          \"showLegend\": true\n\
    \        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n\
    \      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\"\
    : \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.5,\
    \ sum by (file, le) (rate(oncelog_fsync_duration_seconds_bucket{job=~\\\"$job\\\",instance=~\\\"$instance\\\",file!=\\\
    \"log\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n          \"\
    legendFormat\": \"{{file}} p50\",\n          \"range\": true,\n          \"refId\": \"A\"\n        },\n        {\n   \
    \       \"datasource\": {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n\
    \          \"editorMode\": \"code\",\n          \"expr\": \"histogram_quantile(0.99, sum by (file, le) (rate(oncelog_fsync_duration_seconds_bucket{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\",file!=\\\"log\\\"}[$__rate_interval])))\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"{{file}} p99\",\n          \"range\": true,\n        \
    \  \"refId\": \"B\"\n        }\n      ],\n      \"title\": \"fsync latency of commits\",\n      \"type\": \"timeseries\"\
    \n    },\n    {\n      \"datasource\": {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n    \
    \  },\n      \"description\": \"Failed attempts a second to store the state of transactions or groups because the disk\
    \ is full.\",\n      \"fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\
    \n          },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n     \
    \       \"lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n  \
    \          \"spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\"\
    : \"none\"\n            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n     \
    \     },\n          \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\"\
    : {\n            \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\"\
    ,\n                \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n      \
    \  },\n        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\"\
    : 6,\n        \"y\": 83\n      },\n      \"id\": 50,\n      \"options\": {\n        \"legend\": {\n          \"calcs\"\
    : [\n            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n        \
    \  \"placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\"\
    : \"multi\",\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\"\
    : {\n            \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum(rate(oncelog_transaction_log_append_retries_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n     \
    \     \"legendFormat\": \"failed\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n   \
    \   \"title\": \"Writes to meta.db refused: disk full\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Batches\
    \ a second for which a partition had to ask the coordinator whether the producer has an open transaction.\",\n      \"\
    fieldConfig\": {\n        \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n       \
    \   },\n          \"custom\": {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"\
    lineInterpolation\": \"linear\",\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"\
    spanNulls\": false,\n            \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n\
    \            },\n            \"thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n  \
    \        \"mappings\": [],\n          \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n    \
    \        \"mode\": \"absolute\",\n            \"steps\": [\n              {\n                \"color\": \"green\",\n \
    \               \"value\": null\n              }\n            ]\n          },\n          \"unit\": \"ops\"\n        },\n\
    \        \"overrides\": []\n      },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 12,\n\
    \        \"y\": 83\n      },\n      \"id\": 51,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n\
    \            \"lastNotNull\",\n            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"\
    placement\": \"bottom\",\n          \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\"\
    ,\n          \"sort\": \"desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n \
    \           \"type\": \"prometheus\",\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\"\
    : \"code\",\n          \"expr\": \"sum by (result) (rate(oncelog_transaction_verifications_total{job=~\\\"$job\\\",instance=~\\\
    \"$instance\\\"}[$__rate_interval]))\",\n          \"format\": \"time_series\",\n          \"instant\": false,\n     \
    \     \"legendFormat\": \"{{result}}\",\n          \"range\": true,\n          \"refId\": \"A\"\n        }\n      ],\n\
    \      \"title\": \"Batches checked with the coordinator\",\n      \"type\": \"timeseries\"\n    },\n    {\n      \"datasource\"\
    : {\n        \"type\": \"prometheus\",\n        \"uid\": \"${datasource}\"\n      },\n      \"description\": \"Average\
    \ time until the coordinator answers; 0 when it was not asked, which is normal.\",\n      \"fieldConfig\": {\n       \
    \ \"defaults\": {\n          \"color\": {\n            \"mode\": \"palette-classic\"\n          },\n          \"custom\"\
    : {\n            \"drawStyle\": \"line\",\n            \"fillOpacity\": 8,\n            \"lineInterpolation\": \"linear\"\
    ,\n            \"lineWidth\": 2,\n            \"showPoints\": \"never\",\n            \"spanNulls\": false,\n        \
    \    \"stacking\": {\n              \"group\": \"A\",\n              \"mode\": \"none\"\n            },\n            \"\
    thresholdsStyle\": {\n              \"mode\": \"off\"\n            }\n          },\n          \"mappings\": [],\n    \
    \      \"min\": 0,\n          \"noValue\": \"N/A\",\n          \"thresholds\": {\n            \"mode\": \"absolute\",\n\
    \            \"steps\": [\n              {\n                \"color\": \"green\",\n                \"value\": null\n \
    \             }\n            ]\n          },\n          \"unit\": \"s\"\n        },\n        \"overrides\": []\n     \
    \ },\n      \"gridPos\": {\n        \"h\": 8,\n        \"w\": 6,\n        \"x\": 18,\n        \"y\": 83\n      },\n  \
    \    \"id\": 52,\n      \"options\": {\n        \"legend\": {\n          \"calcs\": [\n            \"lastNotNull\",\n\
    \            \"max\"\n          ],\n          \"displayMode\": \"table\",\n          \"placement\": \"bottom\",\n    \
    \      \"showLegend\": true\n        },\n        \"tooltip\": {\n          \"mode\": \"multi\",\n          \"sort\": \"\
    desc\"\n        }\n      },\n      \"targets\": [\n        {\n          \"datasource\": {\n            \"type\": \"prometheus\"\
    ,\n            \"uid\": \"${datasource}\"\n          },\n          \"editorMode\": \"code\",\n          \"expr\": \"sum(rate(oncelog_transaction_verification_seconds_sum{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])) / (sum(rate(oncelog_transaction_verification_seconds_count{job=~\\\
    \"$job\\\",instance=~\\\"$instance\\\"}[$__rate_interval])) > 0) or vector(0)\",\n          \"format\": \"time_series\"\
    ,\n          \"instant\": false,\n          \"legendFormat\": \"mean\",\n          \"range\": true,\n          \"refId\"\
    : \"A\"\n        }\n      ],\n      \"title\": \"Duration of checks with the coordinator\",\n      \"type\": \"timeseries\"\
    \n    }\n  ],\n  \"refresh\": \"10s\",\n  \"schemaVersion\": 39,\n  \"tags\": [\n    \"oncelog\",\n    \"kafka\"\n  ],\n\
    \  \"templating\": {\n    \"list\": [\n      {\n        \"current\": {\n          \"selected\": false,\n          \"text\"\
    : \"default\",\n          \"value\": \"default\"\n        },\n        \"hide\": 0,\n        \"includeAll\": false,\n \
    \       \"label\": \"Data source\",\n        \"multi\": false,\n        \"name\": \"datasource\",\n        \"options\"\
    : [],\n        \"query\": \"prometheus\",\n        \"refresh\": 1,\n        \"regex\": \"\",\n        \"skipUrlSync\"\
    : false,\n        \"type\": \"datasource\"\n      },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n\
    \          \"selected\": true,\n          \"text\": [\n            \"All\"\n          ],\n          \"value\": [\n   \
    \         \"$__all\"\n          ]\n        },\n        \"datasource\": {\n          \"type\": \"prometheus\",\n      \
    \    \"uid\": \"${datasource}\"\n        },\n        \"definition\": \"label_values(oncelog_build_info, job)\",\n    \
    \    \"hide\": 0,\n        \"includeAll\": true,\n        \"label\": \"Job\",\n        \"multi\": true,\n        \"name\"\
    : \"job\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info,\
    \ job)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"refresh\": 2,\n\
    \        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\n      },\n\
    \      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"text\": [\n\
    \            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n        \"\
    datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n        \"definition\"\
    : \"label_values(oncelog_build_info{job=~\\\"$job\\\"}, instance)\",\n        \"hide\": 0,\n        \"includeAll\": true,\n\
    \        \"label\": \"Instance\",\n        \"multi\": true,\n        \"name\": \"instance\",\n        \"options\": [],\n\
    \        \"query\": {\n          \"qryType\": 1,\n          \"query\": \"label_values(oncelog_build_info{job=~\\\"$job\\\
    \"}, instance)\",\n          \"refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"refresh\"\
    : 2,\n        \"regex\": \"\",\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\n \
    \     },\n      {\n        \"allValue\": \".+\",\n        \"current\": {\n          \"selected\": true,\n          \"\
    text\": [\n            \"All\"\n          ],\n          \"value\": [\n            \"$__all\"\n          ]\n        },\n\
    \        \"datasource\": {\n          \"type\": \"prometheus\",\n          \"uid\": \"${datasource}\"\n        },\n  \
    \      \"definition\": \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\"\
    ,\n        \"hide\": 0,\n        \"includeAll\": true,\n        \"label\": \"Topic\",\n        \"multi\": true,\n    \
    \    \"name\": \"topic\",\n        \"options\": [],\n        \"query\": {\n          \"qryType\": 1,\n          \"query\"\
    : \"label_values(oncelog_produced_records_total{job=~\\\"$job\\\",instance=~\\\"$instance\\\"}, topic)\",\n          \"\
    refId\": \"PrometheusVariableQueryEditor-VariableQuery\"\n        },\n        \"refresh\": 2,\n        \"regex\": \"\"\
    ,\n        \"skipUrlSync\": false,\n        \"sort\": 1,\n        \"type\": \"query\"\n      }\n    ]\n  },\n  \"time\"\
    : {\n    \"from\": \"now-30m\",\n    \"to\": \"now\"\n  },\n  \"timepicker\": {},\n  \"timezone\": \"\",\n  \"title\"\
    : \"oncelog / Transactions\",\n  \"uid\": \"oncelog-transactions\",\n  \"version\": 1,\n  \"weekStart\": \"\"\n}"
# poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog
  namespace: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  unhealthyPodEvictionPolicy: AlwaysAllow
# podmonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog
  namespace: shop
spec:
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    matchNames:
    - shop
  podMetricsEndpoints:
  - interval: 15s
    path: /metrics
    port: admin
    scheme: http
    scrapeTimeout: 10s
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
# prometheusrule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
    release: kube-prometheus-stack
  name: orders-oncelog
  namespace: shop
spec:
  groups:
  - oncelog.recording
  - oncelog.transactions
  - oncelog.consumers
  - oncelog.broker
  - name: own
    rules:
    - alert: TransactionOpenForAMinute
      expr: oncelog_transaction_open_age_seconds_max > 60
      labels:
        severity: info
# serviceaccount.yaml
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog
  namespace: shop
# servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
    release: kube-prometheus-stack
  name: orders-oncelog
  namespace: monitoring
spec:
  endpoints:
  - interval: 15s
    metricRelabelings:
    - action: drop
      regex: process_.*
      sourceLabels:
      - __name__
    path: /metrics
    port: admin
    scheme: http
    scrapeTimeout: 10s
  jobLabel: app.kubernetes.io/name
  namespaceSelector:
    matchNames:
    - shop
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
      oncelog.service: admin
# services.yaml
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog-headless
  namespace: shop
spec:
  clusterIP: None
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
    oncelog.service: admin
  name: orders-oncelog-admin
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: admin
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
# statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: 0.1.0
    helm.sh/chart: oncelog-0.1.0
  name: orders-oncelog
  namespace: shop
spec:
  minReadySeconds: 0
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  serviceName: orders-oncelog-headless
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: NODE_IP
          valueFrom:
            fieldRef:
              fieldPath: status.hostIP
        - name: ONCELOG_DATA_DIR
          value: /var/lib/oncelog
        - name: ONCELOG_LISTENERS__INTERNAL__BIND
          value: 0.0.0.0:9092
        - name: ONCELOG_LISTENERS__INTERNAL__ADVERTISED
          value: '{pod_name}.orders-oncelog-headless.shop.svc.cluster.local:9092'
        - name: ONCELOG_LISTENERS__EXTERNAL__BIND
          value: 127.0.0.1:9094
        - name: ONCELOG_ADMIN__BIND
          value: 0.0.0.0:9644
        - name: ONCELOG_CONSOLE__BIND
          value: ''
        image: oncelog:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: admin
          periodSeconds: 10
          timeoutSeconds: 5
        name: oncelog
        ports:
        - containerPort: 9092
          name: kafka
        - containerPort: 9644
          name: admin
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: admin
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 600
          httpGet:
            path: /livez
            port: admin
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /var/lib/oncelog
          name: data
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-oncelog
      terminationGracePeriodSeconds: 60
      volumes:
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
# tests/transaction.yaml
apiVersion: v1
kind: Pod
metadata:
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    orders-oncelog-client: 'true'
  name: orders-oncelog-test
  namespace: shop
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - doctor
    - --bootstrap
    - orders-oncelog.shop.svc.cluster.local:9092
    - --transaction
    - --timeout-s
    - '60'
    image: oncelog:0.1.0
    imagePullPolicy: IfNotPresent
    name: doctor
    resources:
      limits:
        memory: 256Mi
      requests:
        cpu: 10m
        memory: 32Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
# NOTES.txt
# oncelog 0.1.0: one broker, without replication. Its data is as safe as its volume.
#
# The image oncelog:0.1.0 is in no public registry: nodes must have it already, or image.registry must name yours.
#
# Clients in this cluster bootstrap at
#
#   orders-oncelog.shop.svc.cluster.local:9092
#
# and are then told to connect to orders-oncelog-0.orders-oncelog-headless.shop.svc.cluster.local:9092.
#
# Who can reach it: there is no authentication, so anyone who reaches a port may read, write and delete.
# - Every Pod of this cluster, also at port 9644, where transactions are administered. networkPolicy.enabled shuts others out.
#
# See whether a transaction works, from another Pod, and what clients are told:
#
#   helm test orders --namespace shop --logs
#
# The console is at http://localhost:9645 while this runs:
#
#   kubectl --namespace shop port-forward pod/orders-oncelog-0 9645
#
# Metrics and health:
#
#   kubectl --namespace shop port-forward service/orders-oncelog-admin 9644
#
# The claim data-orders-oncelog-0 stays when the release is uninstalled, and a release of the same name takes it up again.

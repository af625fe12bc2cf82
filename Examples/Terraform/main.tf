# An Aurora PostgreSQL cluster on `borealis serve`. Only the provider block differs from a configuration for AWS.

terraform {
  required_providers {
    aws = {
      source  = "registry.terraform.io/hashicorp/aws"
      version = "~> 6.0"
    }
  }
}

variable "endpoint" {
  description = "The URL of the service, which `borealis serve` prints as AWS_ENDPOINT_URL."
  type        = string
}

variable "password" {
  description = "The password of the master user."
  type        = string
  sensitive   = true
}

variable "postgresql_version" {
  description = "The major version of the installed PostgreSQL."
  type        = string
  default     = "15"
}

variable "port" {
  description = "The port of all endpoints."
  type        = number
  default     = 5432
}

variable "max_capacity" {
  description = "The maximum size of each instance, in Aurora capacity units."
  type        = number
  default     = 1
}

variable "work_mem" {
  description = "The parameter work_mem, in KiB."
  type        = number
  default     = 8192
}

# AWS_ENDPOINT_URL would be enough. With the endpoints here, a forgotten variable cannot create resources in AWS.
provider "aws" {
  region                  = "eu-west-1"
  skip_metadata_api_check = true

  endpoints {
    appautoscaling = var.endpoint
    iam            = var.endpoint
    rds            = var.endpoint
    sts            = var.endpoint
  }
}

resource "aws_db_subnet_group" "shop" {
  name       = "shop"
  subnet_ids = ["subnet-0a", "subnet-0b"]
}

resource "aws_rds_cluster_parameter_group" "shop" {
  name   = "shop"
  family = "aurora-postgresql${var.postgresql_version}"

  parameter {
    name  = "work_mem"
    value = var.work_mem
  }

  parameter {
    name         = "max_files_per_process"
    value        = 500
    apply_method = "pending-reboot"
  }
}

resource "aws_db_parameter_group" "shop" {
  name   = "shop"
  family = "aurora-postgresql${var.postgresql_version}"

  parameter {
    name  = "log_min_duration_statement"
    value = 1000
  }
}

resource "aws_rds_global_cluster" "shop" {
  global_cluster_identifier = "shop-global"
  engine                    = "aurora-postgresql"
  engine_version            = var.postgresql_version
  database_name             = "shop"
}

resource "aws_rds_cluster" "shop" {
  cluster_identifier              = "shop"
  global_cluster_identifier       = aws_rds_global_cluster.shop.id
  engine                          = aws_rds_global_cluster.shop.engine
  engine_version                  = aws_rds_global_cluster.shop.engine_version
  database_name                   = "shop"
  master_username                 = "master"
  master_password                 = var.password
  port                            = var.port
  db_subnet_group_name            = aws_db_subnet_group.shop.name
  db_cluster_parameter_group_name = aws_rds_cluster_parameter_group.shop.name
  backup_retention_period         = 7
  apply_immediately               = true
  skip_final_snapshot             = true
  tags                            = { team = "shop" }

  serverlessv2_scaling_configuration {
    min_capacity = 0.5
    max_capacity = var.max_capacity
  }
}

resource "aws_rds_cluster_instance" "shop" {
  count                   = 2
  identifier              = "shop-${count.index + 1}"
  cluster_identifier      = aws_rds_cluster.shop.id
  engine                  = aws_rds_cluster.shop.engine
  instance_class          = "db.serverless"
  db_parameter_group_name = aws_db_parameter_group.shop.name
  promotion_tier          = count.index
  apply_immediately       = true
}

resource "aws_rds_cluster_endpoint" "reports" {
  cluster_identifier          = aws_rds_cluster.shop.id
  cluster_endpoint_identifier = "reports"
  custom_endpoint_type        = "ANY"
  static_members              = [aws_rds_cluster_instance.shop[1].identifier]
}

resource "aws_db_cluster_snapshot" "first" {
  db_cluster_identifier          = aws_rds_cluster.shop.id
  db_cluster_snapshot_identifier = "shop-first"
  depends_on                     = [aws_rds_cluster_instance.shop]
}

resource "aws_appautoscaling_target" "readers" {
  service_namespace  = "rds"
  scalable_dimension = "rds:cluster:ReadReplicaCount"
  resource_id        = "cluster:${aws_rds_cluster.shop.id}"
  min_capacity       = 1
  max_capacity       = 3
  depends_on         = [aws_rds_cluster_instance.shop]
}

resource "aws_appautoscaling_policy" "readers" {
  name               = "reader-cpu"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = aws_appautoscaling_target.readers.service_namespace
  scalable_dimension = aws_appautoscaling_target.readers.scalable_dimension
  resource_id        = aws_appautoscaling_target.readers.resource_id

  target_tracking_scaling_policy_configuration {
    target_value = 60

    predefined_metric_specification {
      predefined_metric_type = "RDSReaderAverageCPUUtilization"
    }
  }
}

output "writer" {
  value = aws_rds_cluster.shop.endpoint
}

output "reader" {
  value = aws_rds_cluster.shop.reader_endpoint
}

output "reports" {
  value = aws_rds_cluster_endpoint.reports.endpoint
}
